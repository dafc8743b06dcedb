// Renders the manual as static files, so that the console links to the documentation of its own release, also offline.
// The files form one flat directory with relative links, which works under any URL prefix and from file://.
import { readFileSync } from "node:fs";
import path from "node:path";
import { build } from "esbuild";
import { licences } from "./licences.mjs";
import { contentPage, redirectPage, searchPage } from "./manual/layout.mjs";
import { indexGroups, renderSections } from "./manual/markdown.mjs";
import { INDEX, readSources, resolveLink, ROOT } from "./manual/sources.mjs";

/** Bundles classic scripts, because browsers do not load modules or fetch data from file://. */
function bundleAssets() {
  return build({
    entryPoints: { manual: "src/manual/page.ts", search: "src/manual/search-page.tsx", icon: "src/icon.svg" },
    outdir: ".",
    write: false,
    loader: { ".svg": "copy" },
    bundle: true,
    format: "iife",
    target: "es2022",
    minify: true,
    metafile: true,
    legalComments: "none",
    logLevel: "warning",
  });
}

/** Returns the manual's `files` by name, and esbuild's `metafile`. With `consoleUrl`, it is the copy that the console embeds. */
export async function buildManual({ consoleUrl } = {}) {
  const files = new Map();
  const add = (name, content) => {
    if (files.has(name)) throw new Error(`two files of the manual are named ${name}; rename one of their sources`);
    files.set(name, content);
  };
  const sources = readSources();
  // This page has the figures of the released programs, so it cannot be a part of them.
  if (consoleUrl) {
    const { name, path: file } = sources.get("deploy/docs/benchmarks.md");
    sources.delete(file);
    add(name, redirectPage({ path: file }));
  }
  const site = { consoleUrl, groups: indexGroups(sources) };
  const searchData = [];
  for (const page of sources.values()) {
    if (page.kind === "image") {
      add(page.name, readFileSync(path.join(ROOT, page.path)));
    } else if (page.kind === "redirect") {
      add(page.name, redirectPage(resolveLink(sources, page, page.movedTo)));
    } else {
      const sections = renderSections(sources, page);
      add(page.name, contentPage(site, page, sections.map(({ html }) => html).join("")));
      // The index would repeat the title of every page in the results.
      if (page.path !== INDEX) searchData.push([page.name, page.title, sections.map(({ id, heading, text }) => [id, heading, text])]);
    }
  }
  // Release 0.3.0 served the index under this name.
  add("README.html", redirectPage({ target: sources.get(INDEX) }));
  add("search.html", searchPage(site));
  add("search-data.js", `var manualPages = ${JSON.stringify(searchData)};\n`);

  const { outputFiles, metafile } = await bundleAssets();
  for (const file of outputFiles) add(path.basename(file.path), file.contents);
  add("licenses.txt", licences(metafile));
  return { files, metafile };
}
