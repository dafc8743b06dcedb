package sluice.runtime;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.lang.reflect.InvocationTargetException;
import java.net.*;
import java.util.*;

/** Runs a Java handler over Lambda's Runtime API. It needs only the standard library of Java 11. */
public final class Main {
    private final String address = System.getenv("AWS_LAMBDA_RUNTIME_API");
    private final InputStream input;
    private final OutputStream output;

    private static final class Response {
        final Map<String, String> headers = new HashMap<>();
        byte[] body;
    }

    private Main() throws IOException {
        String[] parts = address.split(":");
        Socket socket = new Socket(Proxy.NO_PROXY);
        socket.connect(new InetSocketAddress(parts[0], Integer.parseInt(parts[1])));
        socket.setTcpNoDelay(true);
        input = new BufferedInputStream(socket.getInputStream());
        output = new BufferedOutputStream(socket.getOutputStream());
    }

    public static void main(String[] arguments) {
        try {
            new Main().serve();
        } catch (Throwable error) {
            error.printStackTrace();
        } finally {
            // The handler's threads must not keep the process alive.
            System.exit(1);
        }
    }

    private void serve() throws IOException {
        Handler handler;
        try {
            ClassLoader loader = functionClassLoader();
            Thread.currentThread().setContextClassLoader(loader);
            handler = new Handler(System.getenv("_HANDLER"), loader);
        } catch (Throwable error) {
            call("POST", "init/error", report(error));
            return;
        }
        while (true) {
            Response event = call("GET", "invocation/next", new byte[0]);
            Log.requestId = event.headers.get(Contexts.REQUEST_ID);
            String path = "invocation/" + Log.requestId;
            System.setProperty("com.amazonaws.xray.traceHeader", event.headers.getOrDefault(Contexts.TRACE_ID, ""));
            try {
                call("POST", path + "/response", handler.invoke(event.headers, event.body));
            } catch (Throwable error) {
                call("POST", path + "/error", report(error));
                if (unwrap(error) instanceof VirtualMachineError) return;
            }
        }
    }

    /** Searches in Lambda's order: the code, then the JAR files of each library directory by name. */
    private static ClassLoader functionClassLoader() throws IOException {
        List<URL> urls = new ArrayList<>();
        urls.add(new File(System.getenv("LAMBDA_TASK_ROOT")).toURI().toURL());
        for (String directory : System.getenv("_SLUICE_JAR_PATH").split(":")) {
            File[] files = Objects.requireNonNullElse(new File(directory).listFiles(), new File[0]);
            Arrays.sort(files);
            for (File file : files) {
                if (file.getName().endsWith(".jar")) urls.add(file.toURI().toURL());
            }
        }
        return new URLClassLoader(urls.toArray(new URL[0]));
    }

    private static Throwable unwrap(Throwable error) {
        return error instanceof InvocationTargetException ? error.getCause() : error;
    }

    /** Logs an error and returns it in Lambda's format. */
    private static byte[] report(Throwable error) {
        Log.error(unwrap(error));
        return JsonWriter.toBytes(describe(unwrap(error), 10));
    }

    private static Map<String, Object> describe(Throwable error, int causesMax) {
        List<String> trace = new ArrayList<>();
        for (StackTraceElement frame : error.getStackTrace()) {
            if (frame.getClassName().startsWith("sluice.runtime.")) break;
            trace.add(frame.toString());
        }
        Map<String, Object> fields = new LinkedHashMap<>();
        fields.put("errorMessage", Objects.requireNonNullElse(error.getLocalizedMessage(), error.getClass().getName()));
        fields.put("errorType", error.getClass().getName());
        fields.put("stackTrace", trace);
        if (error.getCause() != null && causesMax > 0) fields.put("cause", describe(error.getCause(), causesMax - 1));
        return fields;
    }

    private Response call(String method, String path, byte[] body) throws IOException {
        String head = method + " /2018-06-01/runtime/" + path + " HTTP/1.1\r\nhost: " + address;
        output.write((head + "\r\ncontent-length: " + body.length + "\r\n\r\n").getBytes(UTF_8));
        output.write(body);
        output.flush();
        readLine();
        Response response = new Response();
        for (String line = readLine(); !line.isEmpty(); line = readLine()) {
            String[] header = line.split(":", 2);
            response.headers.put(header[0], header[1].trim());
        }
        response.body = input.readNBytes(Integer.parseInt(response.headers.getOrDefault("content-length", "0")));
        return response;
    }

    private String readLine() throws IOException {
        ByteArrayOutputStream line = new ByteArrayOutputStream();
        for (int next = input.read(); next != '\n'; next = input.read()) {
            if (next < 0) throw new EOFException("the data node closed the connection");
            line.write(next);
        }
        return line.toString(UTF_8).trim();
    }
}
