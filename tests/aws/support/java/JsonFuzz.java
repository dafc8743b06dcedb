package sluice.runtime;

import java.util.*;

/** Mutates JSON with a fixed seed. The parser must reject the result cleanly, or return a value that survives a round trip. */
public class JsonFuzz {
    public static void main(String[] arguments) {
        byte[] seed = "{\"a\":[1,-2.5e+3,true,false,null,{}],\"b\\n\":\"\\ud83d\\\"x\",\"c\":[[],99999999999999999999]}".getBytes();
        Random random = new Random(1);
        int accepted = 0;
        for (int round = 0; round < 50_000; round++) {
            byte[] input = Arrays.copyOf(seed, random.nextInt(4) == 0 ? 1 + random.nextInt(seed.length) : seed.length);
            for (int edits = random.nextInt(3); edits >= 0; edits--) {
                input[random.nextInt(input.length)] = random.nextBoolean() ? seed[random.nextInt(seed.length)] : (byte) random.nextInt();
            }
            Object value;
            try {
                value = JsonParser.parse(input);
            } catch (IllegalArgumentException rejected) {
                continue;
            }
            byte[] written = JsonWriter.toBytes(value);
            if (!Arrays.equals(written, JsonWriter.toBytes(JsonParser.parse(written)))) throw new AssertionError(new String(input));
            accepted++;
        }
        if (accepted < 1000) throw new AssertionError("only " + accepted + " inputs were valid");
    }
}
