import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** The license texts of the packages that a bundle's input files belong to. They must ship with the bundle. */
export function licenses(inputs: readonly string[]): string {
  const packages = new Set(
    inputs.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []),
  );
  return [...packages]
    .sort()
    .map((path) => {
      const file = readdirSync(path).find((name) => /^licen[cs]e/i.test(name));
      const text =
        file === undefined ? "see its package.json" : readFileSync(join(path, file), "utf8");
      return `${path.replace(/^.*node_modules\//, "")}\n\n${text}`;
    })
    .join("\n\n---\n\n");
}
