// Renders CommonMark and tables from the parser's tokens, never from an HTML string. Raw HTML and unsafe links stay text.
import markdownIt, { type Token } from "markdown-it";
import { h, type ComponentChild } from "preact";
import { useEffect, useMemo } from "preact/hooks";
import { Link } from "./router";
import { CodeBlock } from "./widgets";

const parser = markdownIt({ html: false, linkify: true });
parser.linkify.set({ fuzzyLink: false });
parser.validateLink = (url) => /^(https?:\/\/|mailto:|#|\/(?![/\\]))/i.test(url);

/** The paths that the front end shows without a page load. */
const VIEW = /^\?|^\/($|plans$|account$|guides\/|apis\/)/;
/** GitHub's marker at the start of a block quote. */
const ALERT = /^\[!(NOTE|TIP|IMPORTANT|WARNING|CAUTION)\]\s*/;

interface TreeNode {
  token: Token;
  children: TreeNode[];
}

function toTree(tokens: Token[]): TreeNode[] {
  const root: TreeNode[] = [];
  const open = [root];
  for (const token of tokens) {
    const node = { token, children: toTree(token.children ?? []) };
    if (token.nesting < 0) open.pop();
    else open.at(-1)?.push(node);
    if (token.nesting > 0) open.push(node.children);
  }
  return root;
}

function textOf({ token, children }: TreeNode): string {
  return children.length > 0 ? children.map(textOf).join("") : token.tag === "br" ? " " : token.content;
}

const isHeading = (node: TreeNode) => node.token.type === "heading_open";
const levelOf = (node: TreeNode) => Number(node.token.tag.slice(1));
const anchorOf = (node: TreeNode) => textOf(node).toLowerCase().replace(/[^\p{L}\p{N}_ -]/gu, "").replaceAll(" ", "-");

function renderNode(node: TreeNode, headingShift: number, parent?: Token): ComponentChild {
  const { token } = node;
  const children = node.children.map((child) => renderNode(child, headingShift, token));
  const attribute = (name: string) => String(token.attrGet(name) ?? "");
  switch (token.type) {
    case "text": {
      const alert = ALERT.exec(token.content);
      return alert ? <><strong class="alert">{alert[1]?.toLowerCase()}</strong>{token.content.slice(alert[0].length)}</> : token.content;
    }
    case "softbreak":
      return "\n";
    case "code_inline":
      return <code>{token.content}</code>;
    case "fence":
    case "code_block":
      return <CodeBlock text={token.content.trimEnd()} label="Code" copyable />;
    case "link_open": {
      // Many descriptions link to operations and tags by Redoc's anchors.
      const url = attribute("href").replace(/^#(tag\/[^/]+\/)?operation\//, "?operation=").replace(/^#tag\//, "?group=");
      return VIEW.test(url) ? <Link to={url}>{children}</Link> : <a href={url}>{children}</a>;
    }
    case "image":
      // The portal loads nothing from other sites.
      return parent?.type === "link_open" ? textOf(node) || "Image" : <a href={attribute("src")}>{textOf(node) || "Image"}</a>;
    case "heading_open":
      return h(`h${Math.max(2, Math.min(6, levelOf(node) + headingShift))}`, { id: anchorOf(node) }, children);
    case "ordered_list_open":
      return <ol start={Number(attribute("start") || 1)}>{children}</ol>;
    case "table_open":
      return <div class="table" tabIndex={0} role="group" aria-label="Table"><table>{children}</table></div>;
    case "th_open":
    case "td_open":
      return h(token.tag, { class: attribute("style").replace("text-align:", "align-") }, children);
    default:
      return token.tag && !token.hidden ? h(token.tag, null, children) : <>{children}</>;
  }
}

/** A description or guide. Its headings start at level 2, and a first heading that repeats `title` is omitted. */
export function Prose({ text, title }: { text: string | undefined; title?: string }) {
  const content = useMemo(() => {
    const all = typeof text === "string" ? toTree(parser.parse(text, {})) : [];
    const nodes = all.filter((node, index) => !(index === 0 && isHeading(node) && textOf(node) === title));
    const shift = 2 - nodes.filter(isHeading).reduce((top, node) => Math.min(top, levelOf(node)), 6);
    return nodes.map((node) => renderNode(node, shift));
  }, [text, title]);
  // The browser looked for the fragment before the text was loaded.
  useEffect(() => {
    if (title && location.hash) document.getElementById(location.hash.slice(1))?.scrollIntoView();
  }, [content, title]);
  return content.length > 0 ? <div class="prose">{content}</div> : null;
}

/** Returns the first paragraph without its formatting. */
export function excerpt(text: string): string {
  const paragraph = toTree(parser.parse(text, {})).find((node) => node.token.type === "paragraph_open");
  return paragraph ? textOf(paragraph) : "";
}
