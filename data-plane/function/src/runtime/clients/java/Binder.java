package sluice.runtime;

import java.lang.reflect.*;
import java.math.*;
import java.nio.ByteBuffer;
import java.time.*;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;

/** Converts parsed JSON to a handler's parameter type, with the coercions of Lambda's serializer. */
final class Binder {
    /** The candidates for a collection or map interface, in order of preference. */
    private static final List<Class<?>> IMPLEMENTATIONS = List.of(
        ArrayList.class, LinkedHashSet.class, TreeSet.class, LinkedList.class, LinkedHashMap.class, TreeMap.class, ConcurrentHashMap.class);
    private static final int EXPONENT_MAX = 1000;

    private Binder() {}

    static Object bind(Object json, BoundType type) throws ReflectiveOperationException {
        Class<?> raw = type.raw;
        if (raw == Optional.class) return Optional.ofNullable(bind(json, type.resolve(raw.getTypeParameters()[0])));
        if (raw.isPrimitive()) {
            Object zero = Array.get(Array.newInstance(raw, 1), 0);
            return Objects.requireNonNullElse(bind(json, new BoundType(zero.getClass())), zero);
        }
        if (json == null || raw == Void.class) return null;
        if (raw == Object.class || raw == java.io.Serializable.class) return untyped(json);
        if (json instanceof String) {
            if (raw.isInstance(json)) return json;
            if (raw == byte[].class) return Base64.getDecoder().decode((String) json);
            if (raw == char[].class) return ((String) json).toCharArray();
            if (json.equals("")) return null;
        }
        if (raw.isArray() || raw == Iterable.class || Collection.class.isAssignableFrom(raw)) {
            return sequence(json instanceof List ? (List<?>) json : List.of(json), type);
        }
        if (json instanceof List) {
            List<?> items = (List<?>) json;
            if (items.size() > 1) throw new IllegalArgumentException("cannot convert a JSON array to " + raw.getName());
            return items.isEmpty() ? null : bind(items.get(0), type);
        }
        if (!(json instanceof Map)) return scalar(json, raw);
        return Map.class.isAssignableFrom(raw) ? map((Map<?, ?>) json, type) : bean((Map<?, ?>) json, type);
    }

    private static Object untyped(Object json) throws ReflectiveOperationException {
        if (json instanceof List) return sequence((List<?>) json, new BoundType(Iterable.class));
        if (json instanceof Map) return map((Map<?, ?>) json, new BoundType(Map.class));
        return json instanceof BigDecimal ? (Object) ((BigDecimal) json).doubleValue() : json;
    }

    @SuppressWarnings("unchecked")
    private static Object sequence(List<?> items, BoundType type) throws ReflectiveOperationException {
        BoundType element = type.element();
        if (type.raw.isArray()) {
            Object array = Array.newInstance(element.raw, items.size());
            for (int index = 0; index < items.size(); index++) Array.set(array, index, bind(items.get(index), element));
            return array;
        }
        Collection<Object> collection = (Collection<Object>) container(type.raw);
        for (Object item : items) collection.add(bind(item, element));
        return collection;
    }

    @SuppressWarnings("unchecked")
    private static Object map(Map<?, ?> members, BoundType type) throws ReflectiveOperationException {
        BoundType key = type.resolve(Map.class.getTypeParameters()[0]);
        BoundType value = type.resolve(Map.class.getTypeParameters()[1]);
        Map<Object, Object> map = (Map<Object, Object>) container(type.raw);
        for (Map.Entry<?, ?> member : members.entrySet()) map.put(bind(member.getKey(), key), bind(member.getValue(), value));
        return map;
    }

    private static Object container(Class<?> type) throws ReflectiveOperationException {
        for (Class<?> implementation : IMPLEMENTATIONS) {
            if (type.isAssignableFrom(implementation)) return implementation.getConstructor().newInstance();
        }
        return constructor(type).newInstance();
    }

    private static Constructor<?> constructor(Class<?> type, Class<?>... parameters) throws NoSuchMethodException {
        Constructor<?> constructor = type.getDeclaredConstructor(parameters);
        constructor.trySetAccessible();
        return constructor;
    }

    private static Object bean(Map<?, ?> members, BoundType type) throws ReflectiveOperationException {
        if (type.raw.getName().startsWith("java.")) throw new IllegalArgumentException("cannot convert a JSON object to " + type.raw.getName());
        Bean bean = Bean.forClass(type.raw);
        Class<?>[] parameters = new Class<?>[bean.components.size()];
        Object[] arguments = new Object[parameters.length];
        for (int index = 0; index < parameters.length; index++) {
            Field component = bean.components.get(index);
            parameters[index] = component.getType();
            arguments[index] = bind(members.get(component.getName()), type.resolve(component.getGenericType()));
        }
        Object instance = constructor(type.raw, parameters).newInstance(arguments);
        for (Map.Entry<?, ?> member : members.entrySet()) {
            AccessibleObject setter = bean.setter((String) member.getKey());
            if (setter instanceof Field) {
                Field field = (Field) setter;
                field.set(instance, bind(member.getValue(), type.resolve(field.getGenericType())));
            } else if (setter != null) {
                Method method = (Method) setter;
                BoundType parameter = type.resolve(method.getGenericParameterTypes()[0]);
                // AWS's events count seconds, whereas other dates count milliseconds.
                boolean isSeconds = bean.isAwsEvent && parameter.raw == Date.class && member.getValue() != null;
                method.invoke(instance, isSeconds ? Date.from(instant(member.getValue())) : bind(member.getValue(), parameter));
            }
        }
        return instance;
    }

    private static Object scalar(Object json, Class<?> type) throws ReflectiveOperationException {
        String text = json.toString();
        if (type == String.class) return text;
        if (type == Boolean.class && json instanceof Integer) return !json.equals(0);
        if (type == Boolean.class && (text.equalsIgnoreCase("true") || text.equalsIgnoreCase("false"))) return Boolean.valueOf(text);
        if (type == Character.class && text.length() == 1) return text.charAt(0);
        if (type == Double.class) return Double.valueOf(text);
        if (type == Float.class) return Float.valueOf(text);
        if (type == Number.class && json instanceof Number) return untyped(json);
        if (type == BigDecimal.class) return decimal(text);
        if (type == BigInteger.class) return decimal(text).toBigInteger();
        if (type == Long.class) return decimal(text).toBigInteger().longValueExact();
        if (type == Integer.class) return decimal(text).toBigInteger().intValueExact();
        if (type == Short.class) return decimal(text).toBigInteger().shortValueExact();
        if (type == Byte.class) return decimal(text).toBigInteger().byteValueExact();
        if (type == ByteBuffer.class) return ByteBuffer.wrap(Base64.getDecoder().decode(text));
        if (type == UUID.class) return UUID.fromString(text);
        if (type == java.net.URI.class || type == java.net.URL.class) return type.getConstructor(String.class).newInstance(text);
        if (type == Date.class) return json instanceof Number ? new Date(decimal(text).longValue()) : Date.from(instant(json));
        if (type == Instant.class) return instant(json);
        if (type.isEnum()) return constant(json, type);
        if (type.getName().startsWith("java.time.")) return type.getMethod("parse", CharSequence.class).invoke(null, text);
        if (type.getName().startsWith("org.joda.time.")) return type.getMethod("parse", String.class).invoke(null, text);
        throw new IllegalArgumentException("cannot convert a JSON " + json.getClass().getSimpleName() + " to " + type.getName());
    }

    /** Rejects numbers such as 1e999999999, whose conversion to an integer would take minutes. */
    private static BigDecimal decimal(String text) {
        BigDecimal number = text.length() > JsonParser.NUMBER_LENGTH_MAX ? null : new BigDecimal(text);
        if (number == null || Math.abs((long) number.scale()) > EXPONENT_MAX) throw new IllegalArgumentException("the number is out of range");
        return number;
    }

    private static Instant instant(Object json) {
        String text = json.toString();
        if (!(json instanceof Number)) return OffsetDateTime.parse(text.contains("T") ? text : text + "T00:00Z").toInstant();
        BigDecimal seconds = decimal(text);
        return Instant.ofEpochSecond(seconds.longValue(), seconds.remainder(BigDecimal.ONE).movePointRight(9).longValue());
    }

    private static Object constant(Object json, Class<?> type) {
        for (Object candidate : type.getEnumConstants()) {
            Enum<?> constant = (Enum<?>) candidate;
            if (json.equals(constant.name()) || json.equals(constant.ordinal())) return constant;
        }
        return null;
    }
}
