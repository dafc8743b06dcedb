// Writes the manual as a static site. deploy/manual.sh calls it.
//   node manual/export.mjs DIRECTORY [CONSOLE_URL]
// It deletes nothing, and replaces only the files that an earlier run recorded in the directory's manifest.
import { existsSync, lstatSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { buildManual } from "../manual.mjs";

const MANIFEST = ".sluice-manual";

async function exportManual(directory, consoleUrl) {
  const { files } = await buildManual({ consoleUrl });
  const manifest = path.join(directory, MANIFEST);
  const owned = new Set(existsSync(manifest) ? readFileSync(manifest, "utf8").split("\n") : []);
  const conflicts = [...files.keys()].filter((name) => {
    const existing = lstatSync(path.join(directory, name), { throwIfNoEntry: false });
    return existing && !(owned.has(name) && existing.isFile());
  });
  if (conflicts.length > 0) {
    throw new Error(`the manual would replace other files in ${directory}: ${conflicts.join(", ")}; move them, or choose another directory`);
  }
  mkdirSync(directory, { recursive: true });
  // The manifest comes first, so that an interrupted run can be repeated.
  writeFileSync(manifest, [...new Set([...owned, ...files.keys()])].sort().join("\n"));
  for (const [name, content] of files) writeFileSync(path.join(directory, name), content);
  console.log(`Wrote ${files.size} files. Open ${path.join(directory, "index.html")}`);
}

await exportManual(process.argv[2], process.argv[3]).catch((error) => {
  console.error(`error: ${error.message}`);
  process.exitCode = 1;
});
