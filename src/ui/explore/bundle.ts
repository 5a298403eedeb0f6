import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { getAsset, isSea } from "node:sea";

/** A script or style of the Explore page, as `npm run build` made it from client/. */
export interface BundledFile {
  /** With a hash of the content, so that browsers may keep it for ever: "explore-3f2a91c07b5d.js". */
  readonly name: string;
  readonly type: string;
  readonly content: Buffer;
}

export interface Bundle {
  readonly script: BundledFile;
  readonly style: BundledFile;
}

let bundle: Bundle | undefined;

/** Read once a process. Undefined if it was not built. */
export function exploreBundle(): Bundle | undefined {
  try {
    bundle ??= {
      script: bundledFile("js", "text/javascript"),
      style: bundledFile("css", "text/css"),
    };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  }
  return bundle;
}

function bundledFile(extension: "js" | "css", type: string): BundledFile {
  const content = isSea()
    ? Buffer.from(getAsset(`explore.${extension}`))
    : readFileSync(new URL(`./bundle/explore.${extension}`, import.meta.url));
  const hash = createHash("sha256").update(content).digest("hex").slice(0, 12);
  return { name: `explore-${hash}.${extension}`, type, content };
}
