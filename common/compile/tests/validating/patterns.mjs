// Prints a table of patterns and the inputs that they match in Node.js, for `patterns.rs`.
//
// Usage: node patterns.mjs 400 > patterns.json
// The argument is the number of random patterns. The seed is fixed, so the output is reproducible.

import process from "node:process";

const words = (text) => text.trim().split(/\s+/);

const INPUTS = [
  ...["", " ", "\t", "\n", "\r", "\0", "\x01", "\x03", "\b", "\v", "\x11", "\x85", "\xa0", "\u2028", "\ufeff", "a b", "1\n"],
  ...words(String.raw`a b c A Z 0 1 8 - _ . , ~ { } ] [ ^ \ / & | p u x k é β Ж 中 ٣ 😀 🐲 𝐀 aa ab ba aaa abc a-b 1-2 a|{ a1
    aé éa éé a😀 😀😀 a{ a{2} {a} a{,2} \c \c1 x4 u12 a.b-c@d.ef ab1c admin1 Passw0rd! 2026-01-31`),
];

const CURATED = words(String.raw`
  ^[\w-_]+$ ^[+-\d]+$ ^[\w-~]+$ ^[\w-.]+$ ^[a-z\s-_]+$ ^[\w-.]+@[\w-.]+$ ^[\d-a-c]+$ ^[--/]$ ^[+--]$ ^[a-]$ ^[\W-a]$
  ^[^\uD800-\uDFFF]*$ ^[\uD800-\uDBFF][\uDC00-\uDFFF]$ ^[\uD800-\uDBFF\uDC00-\uDFFF]{2}$ \uD83D ^\uD83D\uDE00+$ ^\u{1F600}$
  ^[\u0020-\uD7FF\uE000-\uFFFD\uD800\uDC00-\uDBFF\uDFFF\r\n\t]*$ ^🐲*$ ^[😀-🙏]$ ^(😀|\uDC32)+$ ^.$ ^.{2}$ ^.{1,1000}$
  ^\p{L}+$ ^[\p{L}\x20]{1,50}$ ^\P{L}$ ^[^\P{Lu}]$ ^\p{Letter}$ ^\p{digit}+$ ^\p{Script=Greek}$ ^\p{sc=Han}$ \p{Zl} ^\P{Cs}+$
  ^\p{General_Category=Nd}$ \p{Emoji_Presentation} ^\p{ASCII}+$ ^\p{Any}$ ^\P{C}*$
  ^\cC$ ^\cc$ ^[\cA]$ ^[\c1]$ ^\c1$ ^\c$ ^\s$ ^\S$ ^[\s]$ ^[^\S]$ ^\d$ ^\D$ ^\w$ ^\W$ ^\0$ ^\01$ ^\1$ ^\8$ ^[\1]$ ^\101$ ^[\b]$
  ^\x41$ ^\x4$ ^\u00e9$ ^\u12$ ^\p$ ^\k$ ^\/$ ^\_$ ^\é$ ^\A$ ^{a}$ ^a{2}$ ^a{$ ^a{,2}$ ^]$ ^}$ ^[[&&~]+$ ^[^]$ ^[]$ ^[]*$
  ^[[:alpha:]]$ \ba\b a\B \B ^(?<year>\d{4})-\d\d-\d\d$ ^a*?$ ^(a|)$ ^(?:)*$ b+ a$|^b
  ^(?=.*[a-z])(?=.*\d)(?!admin|root)[^)]{4,}$ (?!^a$)^[a-c]+$ ^(?=.{2,3}$)a ^(?!.{2}$)
`);

const TOKENS = words(String.raw`a a b b c A 1 8 - - _ é 中 😀 . . ^ $ | | ( ( (?: ) ) ) * + ? *? {2} {1,2} {0,} {,2} { } [ ] \d \D \w \W
  \s \S \b \B \n \t \0 \cA \c \x61 \u0061 \u00e9 \uFEFF \uD83D \uDE00 \- \. \\ \/ \_ \p{L} \P{Ll} \p{Nd} \u{1F600}`);
const CLASS_TOKENS = words(String.raw`a b c z A Z 0 9 - - - - _ . ~ ^ [ & é Ж 😀 \d \D \w \W \s \S \b \n \1 \cA \c1 \x2d \] \\ \-
  \u00ff \uD800 \uDBFF \uDC00 \uDFFF \uFFFF \p{L} \P{L} \p{N}`);

let seed = 1;
function below(limit) {
  seed = (seed * 48271) % 2147483647;
  return seed % limit;
}
const pick = (list) => list[below(list.length)];
const several = (most, make) => Array.from({ length: 1 + below(most) }, make).join("");

function randomPattern() {
  const characterClass = () => `[${pick(["", "", "^"])}${several(4, () => pick(CLASS_TOKENS))}]${pick(["", "+", "*"])}`;
  const body = () => several(4, () => (below(3) === 0 ? characterClass() : pick(TOKENS)));
  const shapes = [body, () => `^${body()}$`, () => `^(?:${body()})${pick(["+", "{0,2}"])}$`];
  return below(8) === 0 ? `^(?${pick(["=", "!"])}(?:${body()}))(?:${body()})` : pick(shapes)();
}

function compile(pattern, flags) {
  try {
    return new RegExp(pattern, flags);
  } catch {
    return null;
  }
}

// Tries each code point as the start, as ECMA-262 does. V8's own search also starts within a surrogate pair, and Node.js 26 finds no
// match of /[^Z]$/u in an emoji.
function matchesInUnicodeMode(pattern, input) {
  const sticky = new RegExp(pattern, "uy");
  let start = 0;
  for (const character of [...input, ""]) {
    sticky.lastIndex = start;
    if (sticky.test(input)) {
      return true;
    }
    start += character.length;
  }
  return false;
}

// One character per input: 1 matches, 0 does not, - is not compared. Null: invalid in both modes.
// Undefined: Node.js has no mode for the pattern, because it mixes Unicode mode with the syntax of Annex B.
function results(pattern) {
  const [unicode, plain] = [compile(pattern, "u"), compile(pattern, "")];
  const row = (result) => INPUTS.map(result).join("");
  const needsUnicode = /\\[pPu]\{/.test(pattern);
  const withoutPairs = pattern.replace(/\\uD[89AB]..\\uD[C-F]../g, "");
  const isAstral = (text) => /[\u{10000}-\u{10ffff}]/u.test(text);
  if (plain && !needsUnicode && /\\uD[89A-F]/.test(withoutPairs)) {
    return row((input) => Number(plain.test(input)));
  }
  if (unicode) {
    return row((input) => Number(matchesInUnicodeMode(pattern, input)));
  }
  if (needsUnicode || isAstral(pattern) || withoutPairs !== pattern) {
    return undefined;
  }
  return plain && row((input) => (isAstral(input) ? "-" : Number(plain.test(input))));
}

const patterns = new Set(CURATED);
const count = patterns.size + Number(process.argv[2]);
while (patterns.size < count) {
  const pattern = randomPattern();
  const row = results(pattern);
  // Stray parentheses can turn a leading look-ahead into one that is outside the subset.
  const isSupported = !/\(\?[=!]/.test(pattern) || /^\^\(\?[=!]\(\?:[^()]*\)\)\(\?:[^()]*\)$/.test(pattern);
  const hasBackReference = pattern.includes("\\1") && /\((?!\?)/.test(pattern);
  // Most patterns that match nothing are left out.
  if (row !== undefined && isSupported && !hasBackReference && (row?.includes("1") || below(4) === 0)) {
    patterns.add(pattern);
  }
}

const escaped = (value) =>
  JSON.stringify(value).replace(/[\x7f-\xa0\u2028\ufeff]/g, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`);
const rows = [...patterns].map((pattern) => escaped([pattern, results(pattern)]));
process.stdout.write(`{"inputs": ${escaped(INPUTS)},\n"patterns": [\n${rows.join(",\n")}\n]}\n`);
