import com.example.pets.Client;
import com.example.pets.Config;
import com.sun.net.httpserver.HttpsConfigurator;
import com.sun.net.httpserver.HttpsServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import javax.net.ssl.SSLContext;

/** Sends PATCH to a server with chunked responses, whose certificate is valid for 127.0.0.1 but not for localhost. */
public final class PatchOverTls {
    public static void main(String[] arguments) throws Exception {
        HttpsServer server = HttpsServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        server.setHttpsConfigurator(new HttpsConfigurator(SSLContext.getDefault()));
        server.createContext("/", exchange -> {
            exchange.sendResponseHeaders(200, 0);
            for (String chunk : new String[] {"{\"method\": \"", exchange.getRequestMethod(), "\"}"}) {
                exchange.getResponseBody().write(chunk.getBytes("UTF-8"));
                exchange.getResponseBody().flush();
            }
            exchange.close();
        });
        server.start();
        for (String host : new String[] {"127.0.0.1", "localhost"}) {
            Client client = new Client(new Config().baseUrl("https://" + host + ":" + server.getAddress().getPort()));
            try {
                System.out.println(client.filePatch("a").execute().getData().getMethod());
            } catch (IOException error) {
                System.out.println(error.getClass().getSimpleName());
            }
        }
        server.stop(0);
    }
}
