import com.jayway.jsonpath.Configuration;
import com.jayway.jsonpath.Option;
import com.jayway.jsonpath.internal.Path;
import com.jayway.jsonpath.internal.PathCompiler;
import java.util.HashMap;
import java.util.Map;
import net.minidev.json.JSONStyle;
import net.minidev.json.JSONValue;

/**
 * {@code $input}, after "API Gateway mapping template and access logging variable reference".
 *
 * <p>Public with public methods, as Velocity calls them by reflection.
 */
public final class Input {
    private static final Configuration LENIENT =
            Configuration.builder().jsonProvider(Json.PROVIDER).options(Option.SUPPRESS_EXCEPTIONS).build();

    /** Paths that were compiled: Jayway keeps them too from version 2.1 on. */
    private static final Map<String, Path> PATHS = new HashMap<>();

    /** Whether a path that can lead to many was given up on the way; later versions than 2.0 follow it to the end. */
    boolean gaveUp;

    private final String body;
    private final Map<String, Object> params;
    private final Object document;

    Input(String body, Map<String, Object> params) {
        this.body = body == null || body.isEmpty() ? "{}" : body;
        this.params = params;
        this.document = Json.document(body);
    }

    /** The raw body; AWS shows an empty one as {@code {}}. */
    public String getBody() {
        return body;
    }

    /** What the path leads to as JSON; {@code ""}, with its quotes, where it leads nowhere. */
    public String json(String path) {
        Object found = path(path);
        return found == null ? "\"\"" : JSONValue.toJSONString(found, JSONStyle.LT_COMPRESS);
    }

    /** What the path leads to, null where it leads nowhere. */
    public Object path(String path) {
        if (document == null) {
            // An empty body is an empty object, and any other body that is not JSON is a string.
            if (!path.equals("$") || body.trim().equals("null")) {
                return null;
            }
            return body.equals("{}") || body.isBlank() ? new HashMap<String, Object>() : body;
        }
        // What is no path is a mistake in the template, and throws.
        Path compiled = PATHS.computeIfAbsent(path, PathCompiler::compile);
        try {
            return compiled.evaluate(document, document, LENIENT).getValue(false);
        } catch (RuntimeException nowhere) {
            gaveUp |= !compiled.isDefinite();
            return null;
        }
    }

    public Map<String, Object> params() {
        return params;
    }

    /** A parameter of the path, else of the query string, else a header. */
    public Object params(String name) {
        for (String place : new String[] {"path", "querystring", "header"}) {
            Object value = Json.member(params, place).get(name);
            if (value != null) {
                return value;
            }
        }
        return null;
    }
}
