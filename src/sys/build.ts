/** The one source of the version and revision. */
import { join } from "node:path";
import manifest from "../../package.json" with { type: "json" };
import { readRevision } from "./revision.ts";

/** Set by tools/build-dist.ts: a package has no git directory. */
declare const BUILT_REVISION: string | undefined;

/** The checkout or package. Both src/sys and dist/modules are two levels below it. */
export const ROOT = join(import.meta.dirname, "../..");

export const BUILD = {
  version: manifest.version,
  revision: readRevision(ROOT, typeof BUILT_REVISION === "string" ? BUILT_REVISION : undefined),
} as const;
