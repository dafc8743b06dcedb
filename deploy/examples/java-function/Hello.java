import java.util.Map;

/** A handler for proxy integrations. It declares only the event fields that it uses, so it needs no library. */
public class Hello {
    public static class Request {
        public Map<String, String> queryStringParameters;
    }

    public Map<String, Object> handleRequest(Request request) {
        Map<String, String> query = request.queryStringParameters == null ? Map.of() : request.queryStringParameters;
        return Map.of(
            "statusCode", 200,
            "headers", Map.of("Content-Type", "text/plain; charset=utf-8"),
            "body", "Hello, " + query.getOrDefault("name", "Java") + "!");
    }
}
