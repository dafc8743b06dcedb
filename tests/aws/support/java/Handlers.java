import com.amazonaws.services.lambda.runtime.*;
import java.io.*;
import java.time.*;
import java.util.*;

/** The handler forms of test_function_runtimes.py. */
public class Handlers {
    public enum Size { SMALL, LARGE }

    public record Line(String name, int count, Size size) {}

    public static class Page<T> {
        public List<T> items;
    }

    public static class Order extends Page<Line> {
        public byte[] data;
        public Map<Integer, long[]> totals;
        public LocalDate day;
        private boolean paid;
        private String url;

        public boolean isPaid() { return paid; }
        public void setPaid(boolean paid) { this.paid = paid; }
        public String getURL() { return url; }
        public void setURL(String url) { this.url = url; }
    }

    public abstract static class Identity<T> implements RequestHandler<T, T> {
        public T handleRequest(T input, Context context) {
            context.getLogger().log("handled by " + context.getFunctionName());
            return input;
        }
    }

    public static class Orders extends Identity<Order> {}

    public static class Stream implements RequestStreamHandler {
        public void handleRequest(InputStream input, OutputStream output, Context context) throws IOException {
            input.transferTo(output);
        }
    }

    public static Object echo(Object event) { return event; }

    public int overloaded(String event) { return -1; }

    public int overloaded(String event, Context context) {
        if (event != null) throw new IllegalStateException(event, new IOException("cause"));
        return context.getRemainingTimeInMillis();
    }
}
