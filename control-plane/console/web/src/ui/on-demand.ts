// Components with large dependencies, which are not part of the first load.
import { lazy } from "./states";

export const Chart = lazy(async () => (await import("./chart")).Chart);
export const CodeEditor = lazy(async () => (await import("./code-editor")).CodeEditor);
export const TextDiff = lazy(async () => (await import("./text-diff")).TextDiff);
