package sluice.runtime;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.math.*;
import java.util.*;

/** Parses JSON into maps, lists, strings, booleans and numbers. Invalid input throws IllegalArgumentException. */
final class JsonParser {
    static final int DEPTH_MAX = 500;
    static final int NUMBER_LENGTH_MAX = 1000;

    private final String text;
    private int position;

    private JsonParser(String text) {
        this.text = text;
    }

    static Object parse(byte[] json) {
        JsonParser parser = new JsonParser(new String(json, UTF_8));
        Object value = parser.value(0);
        parser.skip(" \t\r\n");
        if (parser.position < parser.text.length()) throw parser.expected("the end of the input");
        return value;
    }

    private Object value(int depth) {
        if (depth > DEPTH_MAX) throw expected("at most " + DEPTH_MAX + " levels of nesting");
        if (accept("\"")) return string();
        if (accept("{")) return object(depth + 1);
        if (accept("[")) return array(depth + 1);
        if (accept("true")) return true;
        if (accept("false")) return false;
        return accept("null") ? null : number();
    }

    private Map<String, Object> object(int depth) {
        Map<String, Object> members = new LinkedHashMap<>();
        while (!accept("}")) {
            if (!members.isEmpty()) require(",");
            require("\"");
            String name = string();
            require(":");
            members.put(name, value(depth));
        }
        return members;
    }

    private List<Object> array(int depth) {
        List<Object> items = new ArrayList<>();
        while (!accept("]")) {
            if (!items.isEmpty()) require(",");
            items.add(value(depth));
        }
        return items;
    }

    private String string() {
        StringBuilder result = new StringBuilder();
        for (char next = next(); next != '"'; next = next()) result.append(next == '\\' ? escape() : next);
        return result.toString();
    }

    private char escape() {
        char kind = next();
        if (kind == 'u') return (char) Integer.parseUnsignedInt(new String(new char[] {next(), next(), next(), next()}), 16);
        int index = "\"\\/bfnrt".indexOf(kind);
        if (index < 0) throw expected("an escape sequence");
        return "\"\\/\b\f\n\r\t".charAt(index);
    }

    private Object number() {
        int start = position;
        skip("-0123456789");
        int integerEnd = position;
        skip("+-.eE0123456789");
        if (integerEnd == start) throw expected("a value");
        if (position - start > NUMBER_LENGTH_MAX) throw expected("a number of at most " + NUMBER_LENGTH_MAX + " characters");
        if (position > integerEnd) return new BigDecimal(text.substring(start, position));
        BigInteger integer = new BigInteger(text.substring(start, position));
        if (integer.bitLength() < Integer.SIZE) return integer.intValue();
        if (integer.bitLength() < Long.SIZE) return integer.longValue();
        return integer;
    }

    private char next() {
        if (position == text.length()) throw expected("the end of the string");
        return text.charAt(position++);
    }

    private void skip(String characters) {
        while (position < text.length() && characters.indexOf(text.charAt(position)) >= 0) position++;
    }

    private boolean accept(String token) {
        skip(" \t\r\n");
        if (!text.startsWith(token, position)) return false;
        position += token.length();
        return true;
    }

    private void require(String token) {
        if (!accept(token)) throw expected("'" + token + "'");
    }

    private IllegalArgumentException expected(String what) {
        return new IllegalArgumentException("invalid JSON at character " + position + ": expected " + what);
    }
}
