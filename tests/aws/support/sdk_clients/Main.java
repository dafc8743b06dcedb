import static java.util.Arrays.asList;

import com.example.pets.*;
import com.example.pets.model.Awkward;
import com.example.pets.model.Echo;
import com.example.pets.model.Pet;
import com.example.pets.model.PetToysItem;
import java.lang.reflect.Method;
import java.util.Collections;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;

/** Calls the API of sdk_support.py with the Java SDK. */
public final class Main {
    public static void main(String[] arguments) throws Exception {
        Map<String, String> settings = Decoder.map(Decoder.STRING).decode(Json.parse(System.getenv("SETTINGS")));
        String awkward = settings.get("awkward");
        AwsCredentials aws = new AwsCredentials(settings.get("id"), settings.get("secret"), settings.get("region"), settings.get("session"));
        Config config = new Config().apiKey(settings.get("key")).token(() -> "letmein").aws(aws);
        Client client = new Client(config.credential("X-Tenant", "acme").credential("sig", "a&b"));

        Awkward everyField = new Awkward();
        for (Method method : Awkward.class.getDeclaredMethods()) {
            if (method.getName().startsWith("set") && method.getParameterTypes()[0] == String.class) method.invoke(everyField, "x");
        }
        equal(everyField.toMap().keySet().containsAll(asList(awkward, "class", "\u540d\u524d")), true);
        Pet pet = new Pet().setId(7L).setName(awkward).setWeight(1.5).setAwkward(everyField).setParent(null);
        pet.setToys(asList(new PetToysItem().setLabel("ball"))).setFriends(Collections.singletonMap("max", new Pet().setName("Max")));
        Pet added = client.addPet(pet).execute().getData();
        equal(asList(added, added.getId(), added.getToys().get(0).getLabel(), added.getFriends().get("max").getName()), asList(pet, 7L, "ball", "Max"));
        equal(client.getPet("a b").setTag("\u00e9&").setTag("true").execute().getData().getPath(), "/pets/a%20b?tag=%C3%A9%26&tag=true");
        Echo updated = client.updatePet("1", new Pet().setName("Rex")).execute().getData();
        equal(asList(updated.getMethod(), updated.getHeaders().get("authorization"), updated.getBody()), asList("PATCH", "Bearer letmein", "{\"name\":\"Rex\"}"));
        equal(client.feedPet("1").execute().getData().getBody(), "");
        equal(client.getTenant().execute().getStatus(), 200);
        equal(Collections.disjoint(client.ping().execute().getData().getHeaders().keySet(), asList("x-api-key", "authorization")), true);

        byte[] photo = new byte[256];
        for (int index = 0; index < photo.length; index++) photo[index] = (byte) index;
        equal(client.putPhoto(photo).execute().getBody(), photo);
        Echo file = client.filePatch("a b/\u00e9").setBody("text").query("a-b", "* +").query("a", "2").query("a", "1").execute().getData();
        equal(asList(file.getPath().split("\\?")[0], file.getBody()), asList("/files/a%20b/%C3%A9", "text"));

        equal(raises(ApiException.NotFound.class, client.getPet("1").setXStatus("404")::execute).getData(Echo.DECODER).getMethod(), "GET");
        equal(raises(ApiException.class, client.getPet("1").setXStatus("302")::execute).getStatus(), 302);
        raises(IllegalArgumentException.class, client.fileGet("../pets/1")::execute);
        raises(IllegalArgumentException.class, client.filePatch("a").header("a", "b\r\nc: d")::execute);
        Client wrong = new Client(new Config().token("wrong").aws(new AwsCredentials(settings.get("id"), "wrong", settings.get("region"))));
        equal(raises(ApiException.Forbidden.class, wrong.getPet("1")::execute).getMessage(), "HTTP 403: Forbidden");
        raises(ApiException.Unauthorized.class, wrong.feedPet("1")::execute);
        raises(ApiException.Unauthorized.class, wrong.updatePet("1", pet)::execute);
        raises(ApiException.Forbidden.class, wrong.putPhoto(photo)::execute);

        equal(Json.write(Json.parse(" [-1, 2.5e1, 99999999999999999999, {\"a\\/\": [null, true]}, {}] ")), "[-1,25.0,99999999999999999999,{\"a/\":[null,true]},{}]");
        for (String invalid : asList("", "[1,]", "[,1]", "{\"a\":1,}", "{\"a\"}", "\"\\u12", "\"\\x\"", "1 2", "-", new String(new char[9999]).replace('\0', '['))) {
            raises(IllegalArgumentException.class, () -> Json.parse(invalid));
        }
    }

    private static void equal(Object actual, Object expected) {
        if (!Objects.deepEquals(actual, expected)) throw new AssertionError("expected " + expected + ", found " + actual);
    }

    private static <E> E raises(Class<E> type, Callable<?> action) {
        try {
            action.call();
        } catch (Exception error) {
            if (type.isInstance(error)) return type.cast(error);
            throw new AssertionError("expected " + type, error);
        }
        throw new AssertionError("expected " + type);
    }
}
