// The view is selected by the URL's fragment, so the console works under any path prefix.
import { useLayoutEffect } from "preact/hooks";
import { Store, useStore } from "./store";

export interface Route {
  path: string[];
  query: URLSearchParams;
}

/** The path segment of a page that creates an object. No name or ID contains a tilde. */
export const NEW = "~new";

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

function parse(hash: string): Route {
  const [path = "", ...query] = hash.slice(1).split("?");
  return { path: path.split("/").filter(Boolean).map(decode), query: new URLSearchParams(query.join("?")) };
}

const route = new Store(parse(location.hash));
const unsavedForms = new Set<object>();

export function href(path: readonly string[], query: Record<string, string | undefined> = {}): string {
  const entries = Object.entries(query).filter((entry): entry is [string, string] => Boolean(entry[1]));
  const search = new URLSearchParams(entries).toString();
  return `#/${path.map(encodeURIComponent).join("/")}${search && `?${search}`}`;
}

/** Opens a view after an action has completed, without asking about unsaved changes. */
export function navigate(target: string): void {
  history.pushState(null, "", target);
  route.set(parse(target));
}

export function confirmDiscard(): boolean {
  return unsavedForms.size === 0 || confirm("Discard your unsaved changes?");
}

addEventListener("hashchange", () => {
  const [previous, next] = [route.value, parse(location.hash)];
  if (href(previous.path) === href(next.path) || confirmDiscard()) route.set(next);
  else history.pushState(null, "", href(previous.path, Object.fromEntries(previous.query)));
});

addEventListener("beforeunload", (event) => {
  if (unsavedForms.size > 0) event.preventDefault();
});

export function useRoute(): Route {
  return useStore(route);
}

/** Replaces query parameters of the current view without adding a history entry. */
export function setParameters(parameters: Record<string, string>): void {
  const target = href(route.value.path, { ...Object.fromEntries(route.value.query), ...parameters });
  history.replaceState(null, "", target);
  route.set(parse(target));
}

/** State that is stored in the URL. */
export function useParameter(name: string, fallback = ""): [string, (value: string) => void] {
  return [useRoute().query.get(name) ?? fallback, (value) => setParameters({ [name]: value })];
}

/** Asks for confirmation before the user leaves the view while `isUnsaved`. */
export function useUnsavedWarning(isUnsaved: boolean): void {
  useLayoutEffect(() => {
    const form = {};
    if (isUnsaved) unsavedForms.add(form);
    return () => void unsavedForms.delete(form);
  }, [isUnsaved]);
}
