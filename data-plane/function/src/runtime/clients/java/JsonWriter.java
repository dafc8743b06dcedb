package sluice.runtime;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.*;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.*;
import java.util.*;

/** Serializes a handler's result as Lambda does: null members are omitted, bytes are Base64, and times are numbers. */
final class JsonWriter {
    private final StringBuilder output = new StringBuilder();

    private JsonWriter() {}

    static byte[] toBytes(Object value) {
        JsonWriter writer = new JsonWriter();
        try {
            writer.write(value, 0);
        } catch (ReflectiveOperationException error) {
            throw new IllegalArgumentException("cannot read a property of the result", error);
        }
        return writer.output.toString().getBytes(UTF_8);
    }

    private void write(Object value, int depth) throws ReflectiveOperationException {
        if (depth > JsonParser.DEPTH_MAX) throw new IllegalArgumentException("the result has a cycle or is nested too deeply");
        if ((value instanceof Double || value instanceof Float) && !Double.isFinite(((Number) value).doubleValue())) string(value.toString());
        else if (value == null || value instanceof Boolean || value instanceof Number) output.append(value);
        else if (value instanceof CharSequence || value instanceof Character) string(value.toString());
        else if (value instanceof Map) object((Map<?, ?>) value, depth + 1);
        else if (value instanceof Iterable) array((Iterable<?>) value, depth + 1);
        else write(simplify(value), depth + 1);
    }

    private void object(Map<?, ?> members, int depth) throws ReflectiveOperationException {
        int start = output.append('{').length();
        for (Map.Entry<?, ?> member : members.entrySet()) {
            if (member.getValue() == null) continue;
            if (output.length() > start) output.append(',');
            string(String.valueOf(member.getKey()));
            output.append(':');
            write(member.getValue(), depth);
        }
        output.append('}');
    }

    private void array(Iterable<?> items, int depth) throws ReflectiveOperationException {
        int start = output.append('[').length();
        for (Object item : items) {
            if (output.length() > start) output.append(',');
            write(item, depth);
        }
        output.append(']');
    }

    private void string(String text) {
        output.append('"');
        for (int index = 0; index < text.length(); index++) {
            char next = text.charAt(index);
            int escape = "\"\\\n\r\t".indexOf(next);
            if (escape >= 0) output.append('\\').append("\"\\nrt".charAt(escape));
            else if (next < ' ' || Character.isSurrogate(next)) output.append("\\u").append(Integer.toHexString(0x10000 | next), 1, 5);
            else output.append(next);
        }
        output.append('"');
    }

    /** Converts a value one step toward the types that JSON has. */
    private static Object simplify(Object value) throws ReflectiveOperationException {
        if (value instanceof Enum) return ((Enum<?>) value).name();
        if (value instanceof Optional) return ((Optional<?>) value).orElse(null);
        if (value instanceof char[]) return new String((char[]) value);
        if (value instanceof byte[]) return Base64.getEncoder().encodeToString((byte[]) value);
        if (value instanceof ByteBuffer) return UTF_8.decode(Base64.getEncoder().encode(((ByteBuffer) value).duplicate()));
        if (value instanceof Date) return ((Date) value).getTime();
        if (value instanceof UUID || value instanceof java.net.URI || value instanceof java.net.URL) return value.toString();
        Class<?> type = value.getClass();
        if (type.getName().startsWith("java.time.") || type.getName().startsWith("org.joda.time.")) return simplifyTime(value);
        if (type.isArray()) {
            List<Object> items = new ArrayList<>();
            for (int index = 0; index < Array.getLength(value); index++) items.add(Array.get(value, index));
            return items;
        }
        Map<String, Object> members = new LinkedHashMap<>();
        for (Map.Entry<String, AccessibleObject> property : Bean.forClass(type).getters.entrySet()) {
            AccessibleObject getter = property.getValue();
            members.put(property.getKey(), getter instanceof Field ? ((Field) getter).get(value) : ((Method) getter).invoke(value));
        }
        return members;
    }

    private static Object simplifyTime(Object value) {
        if (value instanceof OffsetDateTime) return ((OffsetDateTime) value).toInstant();
        if (value instanceof ZonedDateTime) return ((ZonedDateTime) value).toInstant();
        if (value instanceof Instant) return Duration.between(Instant.EPOCH, (Instant) value);
        if (value instanceof Duration) {
            return BigDecimal.valueOf(((Duration) value).getSeconds()).add(BigDecimal.valueOf(((Duration) value).getNano(), 9));
        }
        List<Integer> fields = new ArrayList<>();
        if (value instanceof LocalDate || value instanceof LocalDateTime) {
            LocalDate date = LocalDate.from((java.time.temporal.Temporal) value);
            Collections.addAll(fields, date.getYear(), date.getMonthValue(), date.getDayOfMonth());
        }
        if (value instanceof LocalTime || value instanceof LocalDateTime) {
            LocalTime time = LocalTime.from((java.time.temporal.Temporal) value);
            Collections.addAll(fields, time.getHour(), time.getMinute());
            if (time.getSecond() > 0 || time.getNano() > 0) fields.add(time.getSecond());
            if (time.getNano() > 0) fields.add(time.getNano());
        }
        return fields.isEmpty() ? value.toString() : fields;
    }
}
