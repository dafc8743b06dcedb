// Reads the files that sources.txt lists, and resolves the links between them. Paths are relative to the repository's root.
import { readdirSync, readFileSync } from "node:fs";
import { posix as path } from "node:path";
import { Lexer } from "marked";

export const ROOT = "../../..";
export const INDEX = "deploy/docs/README.md";

const NAMES = { [INDEX]: "index.html", "README.md": "overview.html", "deploy/CHANGELOG.md": "changelog.html" };
const SOURCE_FILE = /^[^.].*\.(md|png|svg)$/;
/** The whole text of a page that only leads to its new place. */
const MOVED = /^# .+\n\nThis page has moved to \[.+\]\((\S+)\)\.\s*$/;

function outputName(file) {
  const example = /^deploy\/examples\/([^/]+)\/README\.md$/.exec(file)?.[1];
  return NAMES[file] ?? (example ? `example-${example}.html` : path.basename(file).replace(/\.md$/, ".html"));
}

/** Gives each heading the `id` that GitHub would, and returns these IDs. */
function assignIds(tokens) {
  const ids = new Set();
  for (const heading of tokens.filter(({ type }) => type === "heading")) {
    const slug = heading.text.toLowerCase().replace(/[^\p{L}\p{N}_\- ]/gu, "").replaceAll(" ", "-");
    heading.id = slug;
    for (let count = 1; ids.has(heading.id); count++) heading.id = `${slug}-${count}`;
    ids.add(heading.id);
  }
  return ids;
}

function readSource(file) {
  const source = { path: file, name: outputName(file), ids: new Set() };
  if (!file.endsWith(".md")) return { ...source, kind: "image" };
  const text = readFileSync(path.join(ROOT, file), "utf8");
  const movedTo = MOVED.exec(text)?.[1];
  if (movedTo) return { ...source, kind: "redirect", movedTo };
  const tokens = Lexer.lex(text);
  const title = tokens.find(({ type }) => type === "heading")?.text.replaceAll("`", "") ?? file;
  return { ...source, kind: "page", title, tokens, ids: assignIds(tokens) };
}

/** Returns the sources by path. The `kind` of each is `page`, `redirect` or `image`. */
export function readSources() {
  const listDirectory = (entry) => readdirSync(path.join(ROOT, entry)).filter((name) => SOURCE_FILE.test(name)).sort().map((name) => `${entry}/${name}`);
  const entries = readFileSync("manual/sources.txt", "utf8").trim().split("\n");
  const files = entries.flatMap((entry) => (path.extname(entry) ? [entry] : listDirectory(entry)));
  return new Map(files.map((file) => [file, readSource(file)]));
}

/** Returns the `path` that a relative link in `page` names, its `fragment`, and the `target` if the manual includes it. */
export function lookUpLink(sources, page, href) {
  const [relative, fragment] = href.split("#");
  const file = relative ? path.join(path.dirname(page.path), relative) : page.path;
  return { path: file, fragment, target: sources.get(file) ?? sources.get(path.join(file, "README.md")) };
}

/**
 * Like `lookUpLink`, but follows moved pages and omits a fragment that the target lacks.
 * A broken link causes only a warning, so that a mistake in a page does not prevent building the programs.
 */
export function resolveLink(sources, page, href, visited = []) {
  const link = lookUpLink(sources, page, href);
  const { target, fragment } = link;
  if (target?.kind === "redirect") {
    if (visited.includes(target)) throw new Error(`${target.path} has moved to a page that leads back to it`);
    const moved = resolveLink(sources, target, target.movedTo, [...visited, target]);
    return moved.target?.ids.has(fragment) ? { ...moved, fragment } : moved;
  }
  if (!target || !fragment || target.ids.has(fragment)) return link;
  console.warn(`warning: ${page.path} links to ${href}, but ${target.path} has no such heading`);
  return { ...link, fragment: undefined };
}

/** Returns the relative URL of a link that has a `target`. */
export const linkUrl = ({ target, fragment }) => (fragment ? `${target.name}#${fragment}` : target.name);
