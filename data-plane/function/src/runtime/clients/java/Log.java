package sluice.runtime;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.*;

/** Writes log records in Lambda's text or JSON format. Each is one frame or, if a wrapper has removed the variable, one line. */
final class Log {
    private static final List<String> LEVELS = List.of("UNDEFINED", "TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL");
    private static final boolean IS_JSON = "JSON".equals(System.getenv("AWS_LAMBDA_LOG_FORMAT"));
    private static final boolean IS_FRAMED = "1".equals(System.getenv("_LAMBDA_TELEMETRY_LOG_FD"));
    private static final PrintStream OUTPUT = new PrintStream(new FileOutputStream(FileDescriptor.out));

    static volatile String requestId;

    private Log() {}

    static void write(String level, String message) {
        int code = Math.max(0, LEVELS.indexOf(level));
        long now = System.currentTimeMillis();
        String text = code == 0 ? message : "[" + level + "] " + message;
        if (IS_JSON) {
            Map<String, Object> fields = new LinkedHashMap<>();
            fields.put("timestamp", Instant.ofEpochMilli(now).toString());
            fields.put("message", message);
            fields.put("level", level);
            fields.put("AWSRequestId", requestId);
            text = new String(JsonWriter.toBytes(fields), UTF_8);
        }
        byte[] body = (IS_FRAMED ? text : text.stripTrailing().replace('\n', '\r') + "\n").getBytes(UTF_8);
        ByteBuffer frame = ByteBuffer.allocate(16 + body.length);
        if (IS_FRAMED) frame.putInt((IS_JSON ? 0xa55a0002 : 0xa55a0003) | code << 2).putInt(body.length).putLong(now * 1000);
        OUTPUT.write(frame.put(body).array(), 0, frame.position());
    }

    /** Logs an uncaught error with its stack trace. */
    static void error(Throwable error) {
        StringWriter trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        write(IS_JSON ? "ERROR" : "UNDEFINED", trace.toString());
    }
}
