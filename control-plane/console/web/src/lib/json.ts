// Immutable edits of JSON documents. An edit replaces one value and preserves all others.
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

export type Path = readonly string[];
export type Value = JsonValue | undefined;

export function isObject(value: unknown): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function child(parent: Value, key: string): Value {
  if (Array.isArray(parent)) return parent[Number(key)];
  return isObject(parent) && Object.hasOwn(parent, key) ? parent[key] : undefined;
}

export function getAt(root: Value, path: Path): Value {
  return path.reduce(child, root);
}

/**
 * Returns `root` with `value` at `path`; `undefined` removes it. Objects that a removal leaves empty are removed too, except
 * for the outermost `preserved` levels.
 */
export function setAt(root: Value, path: Path, value: Value, preserved = path.length): Value {
  const [key, ...rest] = path;
  if (key === undefined) return value;
  const replacement = setAt(child(root, key), rest, value, preserved - 1);
  if (Array.isArray(root)) {
    return root.flatMap((item, index) => (index !== Number(key) ? [item] : replacement === undefined ? [] : [replacement]));
  }
  const entries = Object.entries({ ...(isObject(root) ? root : {}), [key]: replacement });
  const present = entries.filter((entry): entry is [string, JsonValue] => entry[1] !== undefined);
  return present.length === 0 && preserved <= 0 ? undefined : Object.fromEntries(present);
}

export function isEqual(left: Value, right: Value): boolean {
  if (Array.isArray(left) && Array.isArray(right)) {
    return left.length === right.length && left.every((item, index) => isEqual(item, right[index]));
  }
  if (isObject(left) && isObject(right)) {
    return Object.keys({ ...left, ...right }).every((key) => isEqual(child(left, key), child(right, key)));
  }
  return left === right;
}

/** Applies the changes from `base` to `mine` to `theirs`. Where both changed a value, `mine` wins. */
export function merge(base: Value, mine: Value, theirs: Value): Value {
  if (isEqual(base, mine)) return theirs;
  if (!isObject(mine) || !isObject(theirs)) return mine;
  const keys = Object.keys({ ...mine, ...theirs });
  return keys.reduce<Value>((all, key) => setAt(all, [key], merge(child(base, key), child(mine, key), child(theirs, key))), {});
}

/** Parses the field path of a diagnostic, such as `methodSettings["a/b"].rules[0]`. */
export function parsePath(text: string): Path {
  const segments = text.matchAll(/\["((?:[^"\\]|\\.)*)"\]|\[(\d+)\]|([^.[\]]+)/g);
  return [...segments].map(([, quoted, index, name]) => quoted?.replace(/\\(.)/g, "$1") ?? index ?? name ?? "");
}

export function pretty(value: unknown): string {
  return JSON.stringify(value, null, 2);
}
