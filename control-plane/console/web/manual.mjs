// Renders the manual as static pages, so that the console links to the documentation of its own release, also offline.
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { Marked } from "marked";

const SOURCE = "../../../deploy/docs";

const escape = (text) => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll('"', "&quot;");

const markdown = new Marked({
  renderer: {
    heading({ tokens, depth, text }) {
      const id = text.toLowerCase().replace(/[^\w\- ]/g, "").replaceAll(" ", "-");
      return `<h${depth} id="${id}">${this.parser.parseInline(tokens)}</h${depth}>`;
    },
    link({ href, tokens }) {
      const text = this.parser.parseInline(tokens);
      // Files outside the manual are not served.
      return href.startsWith("../") ? text : `<a href="${escape(href.replace(/^([\w-]+)\.md/, "$1.html"))}">${text}</a>`;
    },
    html: ({ text }) => (text.startsWith("<!--") ? "" : escape(text)),
  },
});

/** `stylesheet` and `icon` are URLs relative to `output`. */
export function writeManual(output, { stylesheet, icon }) {
  mkdirSync(path.join(output, "manual"), { recursive: true });
  for (const name of readdirSync(SOURCE)) {
    const [source, target] = [path.join(SOURCE, name), path.join(output, "manual", name)];
    if (name.endsWith(".png")) copyFileSync(source, target);
    if (!name.endsWith(".md")) continue;
    const text = readFileSync(source, "utf8");
    const page = `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escape(/^# (.*)/m.exec(text)?.[1] ?? name)} · Sluice</title><link rel="icon" href="../${icon}"><link rel="stylesheet" href="../${stylesheet}">
<main class="manual"><nav><a href="README.html">Contents</a> · <a href="../">Console</a></nav>
${markdown.parse(text).replace(/<(pre|table)>/g, '<$1 tabindex="0">')}</main></html>`;
    writeFileSync(target.replace(/\.md$/, ".html"), page);
  }
}
