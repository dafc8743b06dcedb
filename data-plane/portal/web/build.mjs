// Generates the messages from the .proto file and bundles the portal.
//   node build.mjs [OUTPUT_DIR]    default: dist
//   node build.mjs --generate      only generates the messages, for the type checker
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { build } from "esbuild";

const LICENSE_FILES = ["preact/LICENSE", "markdown-it/LICENSE", "entities/LICENSE", "linkify-it/LICENSE", "mdurl/LICENSE", "punycode.js/LICENSE-MIT.txt", "uc.micro/LICENSE.txt"];
const LICENSES = `${LICENSE_FILES.map((file) => `${path.dirname(file)}\n\n${readFileSync(`node_modules/${file}`, "utf8")}`).join("\n")}
Protobuf-ES (Apache-2.0 AND BSD-3-Clause), Copyright Buf Technologies, Inc. and Google Inc.
https://github.com/bufbuild/protobuf-es/blob/main/LICENSE\n`;

function generate() {
  const plugin = { local: ["node", "node_modules/@bufbuild/protoc-gen-es/bin/protoc-gen-es"], out: "gen", opt: "target=ts" };
  const template = JSON.stringify({ version: "v2", clean: true, plugins: [plugin] });
  const inputs = ["../../../proto", "--path", "../../../proto/sluice/portal"];
  execFileSync("node", ["node_modules/@bufbuild/buf/bin/buf", "generate", ...inputs, "--template", template], {
    stdio: "inherit",
    env: { ...process.env, BUF_CACHE_DIR: path.resolve("node_modules/.cache/buf") },
  });
}

async function bundle(output) {
  const { metafile } = await build({
    entryPoints: ["src/main.tsx", "src/icon.svg"],
    outdir: path.join(output, "assets"),
    entryNames: "[name]-[hash]",
    loader: { ".svg": "copy" },
    bundle: true,
    format: "esm",
    target: "es2022",
    minify: true,
    metafile: true,
    footer: { js: `/*! ${LICENSES} */` },
    logLevel: "warning",
  });
  const url = (ending) => `/assets/${path.basename(Object.keys(metafile.outputs).find((file) => file.endsWith(ending)))}`;
  const head = `<link rel="icon" href="${url(".svg")}">
<link rel="stylesheet" href="${url(".css")}">
<script type="module" src="${url(".js")}"></script>`;
  writeFileSync(path.join(output, "index.html"), readFileSync("index.html", "utf8").replace("</head>", `${head}\n</head>`));
}

const [argument = "dist"] = process.argv.slice(2);
generate();
if (argument !== "--generate") await bundle(argument);
