package sluice.runtime;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.*;
import java.util.*;

/** Implements Context and the interfaces that it returns. Dynamic proxies fit every version of aws-lambda-java-core. */
final class Contexts implements InvocationHandler {
    static final String REQUEST_ID = "lambda-runtime-aws-request-id";
    static final String TRACE_ID = "lambda-runtime-trace-id";

    /** The headers of the invocation, or an object of its client context. */
    private final Map<?, ?> fields;

    private Contexts(Map<?, ?> fields) {
        this.fields = fields;
    }

    static Object create(Class<?> type, Object fields) {
        if (!(fields instanceof Map)) return null;
        return Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, new Contexts((Map<?, ?>) fields));
    }

    @Override
    public Object invoke(Object proxy, Method method, Object[] arguments) {
        switch (method.getName()) {
            case "getAwsRequestId": return fields.get(REQUEST_ID);
            case "getXrayTraceId": return fields.get(TRACE_ID);
            case "getInvokedFunctionArn": return fields.get("lambda-runtime-invoked-function-arn");
            case "getFunctionName": return System.getenv("AWS_LAMBDA_FUNCTION_NAME");
            case "getFunctionVersion": return System.getenv("AWS_LAMBDA_FUNCTION_VERSION");
            case "getLogGroupName": return System.getenv("AWS_LAMBDA_LOG_GROUP_NAME");
            case "getLogStreamName": return System.getenv("AWS_LAMBDA_LOG_STREAM_NAME");
            case "getMemoryLimitInMB": return Integer.valueOf(System.getenv("AWS_LAMBDA_FUNCTION_MEMORY_SIZE"));
            case "getRemainingTimeInMillis":
                long deadline = Long.parseLong((String) fields.get("lambda-runtime-deadline-ms"));
                return (int) Math.max(0, deadline - System.currentTimeMillis());
            case "getLogger": case "getIdentity": return create(method.getReturnType(), Map.of());
            case "getIdentityId": case "getIdentityPoolId": return "";
            case "getClientContext":
                String json = (String) fields.get("lambda-runtime-client-context");
                return json == null ? null : create(method.getReturnType(), JsonParser.parse(json.getBytes(UTF_8)));
            case "getCustom": return fields.get("custom");
            case "getEnvironment": return fields.get("env");
            case "getClient": return create(method.getReturnType(), fields.get("client"));
            case "getInstallationId": return fields.get("installation_id");
            case "getAppTitle": return fields.get("app_title");
            case "getAppVersionName": return fields.get("app_version_name");
            case "getAppVersionCode": return fields.get("app_version_code");
            case "getAppPackageName": return fields.get("app_package_name");
            case "log":
                log(arguments);
                return null;
            case "equals": return proxy == arguments[0];
            case "hashCode": return hashCode();
            case "toString": return toString();
            default: return null;
        }
    }

    /** Writes one log entry. The arguments are a message and, optionally, its level. */
    private static void log(Object[] arguments) {
        String message = arguments[0] instanceof byte[] ? new String((byte[]) arguments[0], UTF_8) : String.valueOf(arguments[0]);
        Log.write(arguments.length > 1 ? String.valueOf(arguments[1]) : "UNDEFINED", message);
    }
}
