// Generates the client from the .proto files and bundles the console.
//   node build.mjs [OUTPUT_DIR]    default: dist
//   node build.mjs --generate      only generates the client, for the type checker
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { build } from "esbuild";
import { licences } from "./licences.mjs";
import { buildManual } from "./manual.mjs";
import { INDEX, ROOT } from "./manual/sources.mjs";

function generate() {
  const plugin = { local: ["node", "node_modules/@bufbuild/protoc-gen-es/bin/protoc-gen-es"], out: "gen", opt: "target=ts" };
  const template = JSON.stringify({ version: "v2", clean: true, plugins: [plugin] });
  const proto = "../../../proto";
  const inputs = [proto, "--path", `${proto}/sluice/admin`, "--include-imports"];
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
    chunkNames: "[name]-[hash]",
    loader: { ".svg": "copy" },
    bundle: true,
    splitting: true,
    format: "esm",
    target: "es2022",
    minify: true,
    metafile: true,
    legalComments: "none",
    logLevel: "warning",
  });
  const url = (file) => `assets/${path.basename(file)}`;
  const outputs = Object.entries(metafile.outputs);
  const [script, { cssBundle, imports }] = outputs.find(([, file]) => file.entryPoint === "src/main.tsx");
  const [icon] = outputs.find(([name]) => name.endsWith(".svg"));
  const preloads = imports.filter(({ kind }) => kind === "import-statement");
  const head = [
    `<link rel="icon" href="${url(icon)}">`,
    `<link rel="stylesheet" href="${url(cssBundle)}">`,
    ...preloads.map((file) => `<link rel="modulepreload" href="${url(file.path)}">`),
    `<script type="module" src="${url(script)}"></script>`,
  ];
  writeFileSync(path.join(output, "index.html"), readFileSync("index.html", "utf8").replace("</head>", `${head.join("\n")}\n</head>`));

  const metafiles = [metafile];
  // The build script of a development build leaves out the manual's sources.
  if (existsSync(path.join(ROOT, INDEX))) {
    const manual = await buildManual({ consoleUrl: "../" });
    mkdirSync(path.join(output, "manual"), { recursive: true });
    for (const [name, content] of manual.files) writeFileSync(path.join(output, "manual", name), content);
    metafiles.push(manual.metafile);
  }
  writeFileSync(path.join(output, "licenses.txt"), licences(...metafiles));
}

const [argument = "dist"] = process.argv.slice(2);
generate();
if (argument !== "--generate") await bundle(argument);
