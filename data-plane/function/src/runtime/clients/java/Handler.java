package sluice.runtime;

import java.io.*;
import java.lang.reflect.*;
import java.util.*;

/** Finds and calls a handler method. AWS's interfaces come from the function's own code, so they are used through reflection. */
final class Handler {
    static final String AWS_PACKAGE = "com.amazonaws.services.lambda.runtime.";
    /** The parameter lists that Lambda accepts: Event, Input stream, Output stream and Context. */
    private static final Set<String> SIGNATURES = Set.of("", "C", "E", "EC", "I", "IC", "O", "OC", "IO", "IOC");

    private final ClassLoader loader;
    private final Method method;
    private final String signature;
    private final BoundType owner;
    private final Object instance;
    private final Class<?> serializerInterface;
    /** The function's CustomPojoSerializer, or null. */
    private final Object serializer;
    /** The method that adds a value to Log4j's thread context, or null. */
    private final Method putLogContext;

    Handler(String name, ClassLoader loader) throws ReflectiveOperationException {
        this.loader = loader;
        String[] parts = name.split("::", 2);
        Class<?> type = Class.forName(parts[0], true, loader);
        method = parts.length == 2 ? findMethod(type, parts[1]) : findMethod(handlerInterface(type), "handleRequest");
        method.trySetAccessible();
        signature = signatureOf(method);
        owner = new BoundType(type);
        instance = Modifier.isStatic(method.getModifiers()) ? null : instantiate(type);
        serializerInterface = optionalClass(AWS_PACKAGE + "CustomPojoSerializer");
        serializer = serializerInterface == null ? null : ServiceLoader.load(serializerInterface, loader).findFirst().orElse(null);
        boolean hasAppender = optionalClass(AWS_PACKAGE + "log4j2.LambdaAppender") != null;
        Class<?> logContext = hasAppender ? optionalClass("org.apache.logging.log4j.ThreadContext") : null;
        putLogContext = logContext == null ? null : logContext.getMethod("put", String.class, String.class);
    }

    byte[] invoke(Map<String, String> headers, byte[] event) throws ReflectiveOperationException {
        if (putLogContext != null) putLogContext.invoke(null, "AWSRequestId", headers.get(Contexts.REQUEST_ID));
        ByteArrayOutputStream output = new ByteArrayOutputStream();
        Object[] arguments = new Object[signature.length()];
        for (int index = 0; index < arguments.length; index++) {
            char kind = signature.charAt(index);
            if (kind == 'E') arguments[index] = deserialize(event);
            else if (kind == 'I') arguments[index] = new ByteArrayInputStream(event);
            else if (kind == 'O') arguments[index] = output;
            else arguments[index] = Contexts.create(method.getParameterTypes()[index], headers);
        }
        Object result = method.invoke(instance, arguments);
        return signature.contains("I") || signature.contains("O") ? output.toByteArray() : serialize(result);
    }

    private Object deserialize(byte[] event) {
        BoundType type = owner.resolve(method.getGenericParameterTypes()[0]);
        try {
            if (serializer == null) return Binder.bind(JsonParser.parse(event), type);
            Method fromJson = serializerInterface.getMethod("fromJson", InputStream.class, Type.class);
            return fromJson.invoke(serializer, new ByteArrayInputStream(event), type.declared);
        } catch (ReflectiveOperationException | RuntimeException error) {
            throw new RuntimeException("An error occurred during JSON parsing", error);
        }
    }

    private byte[] serialize(Object result) {
        try {
            if (serializer == null || result == null) return JsonWriter.toBytes(result);
            ByteArrayOutputStream output = new ByteArrayOutputStream();
            Method toJson = serializerInterface.getMethod("toJson", Object.class, OutputStream.class, Type.class);
            toJson.invoke(serializer, result, output, owner.resolve(method.getGenericReturnType()).declared);
            return output.toByteArray();
        } catch (ReflectiveOperationException | RuntimeException error) {
            throw new RuntimeException("An error occurred during JSON serialization of response", error);
        }
    }

    private Class<?> optionalClass(String name) {
        try {
            return Class.forName(name, false, loader);
        } catch (ClassNotFoundException | NoClassDefFoundError missing) {
            return null;
        }
    }

    private Class<?> handlerInterface(Class<?> type) throws NoSuchMethodException {
        for (String name : List.of("RequestStreamHandler", "RequestHandler")) {
            Class<?> candidate = optionalClass(AWS_PACKAGE + name);
            if (candidate != null && candidate.isAssignableFrom(type)) return candidate;
        }
        throw new NoSuchMethodException("Class does not implement an appropriate handler interface: " + type.getName());
    }

    private static Object instantiate(Class<?> type) throws ReflectiveOperationException {
        try {
            return type.getConstructor().newInstance();
        } catch (NoSuchMethodException missing) {
            throw new NoSuchMethodException("Class " + type.getName() + " has no public zero-argument constructor");
        }
    }

    private static Method findMethod(Class<?> type, String name) throws NoSuchMethodException {
        Method best = null;
        for (Method candidate : type.getMethods()) {
            boolean matches = candidate.getName().equals(name) && SIGNATURES.contains(signatureOf(candidate));
            if (matches && (best == null || priority(candidate) > priority(best))) best = candidate;
        }
        if (best != null) return best;
        throw new NoSuchMethodException("No public method named " + name + " with appropriate method signature found on " + type);
    }

    /** Lambda prefers the overload with the most parameters, and then the one with a context. */
    private static int priority(Method method) {
        return (method.isBridge() ? 0 : 10) + method.getParameterCount() + (signatureOf(method).endsWith("C") ? 1 : 0);
    }

    private static String signatureOf(Method method) {
        StringBuilder signature = new StringBuilder();
        for (Class<?> type : method.getParameterTypes()) {
            if (type == InputStream.class) signature.append('I');
            else if (type == OutputStream.class) signature.append('O');
            else signature.append(type.getName().equals(AWS_PACKAGE + "Context") ? 'C' : 'E');
        }
        return signature.toString();
    }
}
