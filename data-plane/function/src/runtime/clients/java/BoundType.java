package sluice.runtime;

import java.lang.reflect.*;
import java.util.*;

/** A class with the actual type arguments of itself and its supertypes. */
final class BoundType {
    final Class<?> raw;
    final Type declared;
    /** The type in whose declaration this one appears. It defines the variables in the type arguments. */
    private final BoundType scope;

    BoundType(Class<?> raw) {
        this(raw, raw, null);
    }

    private BoundType(Class<?> raw, Type declared, BoundType scope) {
        this.raw = raw;
        this.declared = declared;
        this.scope = scope;
    }

    /** Resolves the type of a member of this type. An unbound variable resolves to its upper bound. */
    BoundType resolve(Type type) {
        if (type instanceof Class) return new BoundType((Class<?>) type);
        if (type instanceof ParameterizedType) return new BoundType((Class<?>) ((ParameterizedType) type).getRawType(), type, this);
        if (type instanceof WildcardType) return resolve(((WildcardType) type).getUpperBounds()[0]);
        if (type instanceof GenericArrayType) {
            Class<?> component = resolve(((GenericArrayType) type).getGenericComponentType()).raw;
            return new BoundType(Array.newInstance(component, 0).getClass(), type, this);
        }
        TypeVariable<?> variable = (TypeVariable<?>) type;
        BoundType argument = findArgument(variable);
        return argument != null ? argument : resolve(variable.getBounds()[0]);
    }

    /** Returns the element type of an array or a collection. */
    BoundType element() {
        if (declared instanceof GenericArrayType) return scope.resolve(((GenericArrayType) declared).getGenericComponentType());
        return resolve(raw.isArray() ? raw.getComponentType() : Iterable.class.getTypeParameters()[0]);
    }

    private BoundType findArgument(TypeVariable<?> variable) {
        int index = Arrays.asList(raw.getTypeParameters()).indexOf(variable);
        if (index >= 0) return scope == null ? null : scope.resolve(((ParameterizedType) declared).getActualTypeArguments()[index]);
        List<Type> supertypes = new ArrayList<>(Arrays.asList(raw.getGenericInterfaces()));
        if (raw.getGenericSuperclass() != null) supertypes.add(raw.getGenericSuperclass());
        for (Type supertype : supertypes) {
            BoundType argument = resolve(supertype).findArgument(variable);
            if (argument != null) return argument;
        }
        return null;
    }
}
