package sluice.runtime;

import java.lang.reflect.*;
import java.util.*;

/** The JSON properties of a class. As on Lambda, they are its public fields, getters, setters and record components; annotations are ignored. */
final class Bean {
    private static final Map<Class<?>, Bean> CACHE = new HashMap<>();

    /** Fields and methods by property name. */
    final Map<String, AccessibleObject> getters = new LinkedHashMap<>();
    private final Map<String, AccessibleObject> setters = new HashMap<>();
    /** The components of a record, in the order of its constructor. Empty for other classes. */
    final List<Field> components = new ArrayList<>();
    final boolean isAwsEvent;

    static Bean forClass(Class<?> type) throws NoSuchMethodException {
        if (!CACHE.containsKey(type)) CACHE.put(type, new Bean(type));
        return CACHE.get(type);
    }

    private Bean(Class<?> type) throws NoSuchMethodException {
        isAwsEvent = type.getName().startsWith(Handler.AWS_PACKAGE + "events.");
        addMembers(type);
        for (Method method : type.getMethods()) {
            if (Modifier.isStatic(method.getModifiers()) || method.getParameterCount() > 0) continue;
            Class<?> result = method.getReturnType();
            String name = propertyName(method, "get");
            if (name == null && (result == boolean.class || result == Boolean.class)) name = propertyName(method, "is");
            if (name != null && result != void.class && method.getDeclaringClass() != Object.class) getters.put(name, method);
        }
        getters.values().removeAll(Collections.singleton(null));
        for (AccessibleObject getter : getters.values()) getter.trySetAccessible();
        for (AccessibleObject setter : setters.values()) setter.trySetAccessible();
    }

    /** Returns the field or method that sets a property, or null. */
    AccessibleObject setter(String name) {
        return setters.get(setterKey(name));
    }

    /** AWS's event classes spell some properties differently from their JSON, such as `Records` and `detail-type`. */
    private String setterKey(String name) {
        return isAwsEvent ? name.replace("-", "").toLowerCase(Locale.ROOT) : name;
    }

    private void addMembers(Class<?> type) throws NoSuchMethodException {
        if (type.getSuperclass() == null) return;
        addMembers(type.getSuperclass());
        for (Field field : type.getDeclaredFields()) {
            if (Modifier.isStatic(field.getModifiers()) || Modifier.isTransient(field.getModifiers())) continue;
            if (type.getSuperclass().getName().equals("java.lang.Record")) {
                components.add(field);
                getters.put(field.getName(), type.getMethod(field.getName()));
            } else if (Modifier.isPublic(field.getModifiers())) {
                getters.put(field.getName(), field);
                setters.put(setterKey(field.getName()), field);
            } else {
                // Reserves the position, so that properties are written in the order of their fields.
                getters.putIfAbsent(field.getName(), null);
            }
        }
        for (Method method : type.getDeclaredMethods()) {
            String name = propertyName(method, "set");
            if (name == null || method.getParameterCount() != 1 || Modifier.isStatic(method.getModifiers()) || method.isBridge()) continue;
            AccessibleObject previous = setter(name);
            boolean isOverload = previous instanceof Method && ((Method) previous).getDeclaringClass() == type;
            Class<?> parameter = method.getParameterTypes()[0];
            if (!isOverload || parameter == String.class || parameter.isPrimitive()) setters.put(setterKey(name), method);
        }
    }

    /** Follows the JavaBeans rule: `getName` is `name`, but `getURL` is `URL`. Returns null if the method lacks the prefix. */
    private static String propertyName(Method method, String prefix) {
        if (!method.getName().startsWith(prefix) || method.getName().equals(prefix)) return null;
        String name = method.getName().substring(prefix.length());
        if (name.length() > 1 && Character.isUpperCase(name.charAt(1))) return name;
        return Character.toLowerCase(name.charAt(0)) + name.substring(1);
    }
}
