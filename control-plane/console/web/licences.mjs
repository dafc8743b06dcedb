// Collects the third-party notices of a bundle.
import { readdirSync, readFileSync } from "node:fs";

/** Returns the licence texts of the packages that esbuild's `metafiles` list as inputs. */
export function licences(...metafiles) {
  const files = metafiles.flatMap(({ inputs }) => Object.keys(inputs));
  const directories = files.map((file) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(file)?.[0]);
  return [...new Set(directories.filter(Boolean))]
    .map((directory) => {
      const { name, version, license } = JSON.parse(readFileSync(`${directory}/package.json`, "utf8"));
      const file = readdirSync(directory).find((entry) => /^licen[sc]e/i.test(entry));
      return `${name} ${version} (${license})\n\n${file ? readFileSync(`${directory}/${file}`, "utf8") : ""}`;
    })
    .sort()
    .join("\n\n");
}
