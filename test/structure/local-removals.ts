/** Data on an ingester's disk is removed or truncated in one module, which checks whose it is and logs why. */
import { codeOnly, findAll, type SourceFile } from "./source-text.ts";

const REMOVER = "src/tsdb/data-remover.ts";

/** Those that remove files elsewhere, and what they remove. */
const OTHERS: Readonly<Record<string, string>> = {
  "src/base/own-files.ts": "the walk that the remover and the compactor share",
  "src/base/file-system.ts": "the interface",
  "src/sys/node-file-system.ts": "the implementation",
  "src/objstore/file-bucket.ts": "objects of a bucket",
  "src/compactor/jobs/job-runner.ts": "the compactor's scratch files",
  "src/compactor/jobs/download-block.ts": "the compactor's scratch files",
  "src/compactor/upload/scratch.ts": "the compactor's scratch files",
  "src/blocks/index-header-file.ts": "a store-gateway's index headers",
  "src/store-gateway/stored-block.ts": "a store-gateway's index headers",
  "src/store-gateway/stored-blocks.ts": "a store-gateway's index headers",
  "src/replication/token-writer.ts": "its tokens file",
  "src/cli/tool/block/rewrite.ts": "its own output",
  "src/cli/tool/credential/credential.ts": "the file that it edits",
};

const ANYWHERE = [
  /\b(removeDirectory|removeEmptyDirectory|removeOwnFiles)\b/g,
  /\.(truncate)\b/g,
  /(?:[fF]iles|[fF]ileSystem|[dD]isk|\bfs)\??\.(remove)\b/g,
];

/** Here a file system under any other name is found too: only metrics and exemplars have a `remove`. */
const INGESTER = /^src\/(?:ingester|tsdb|replication\/repair)\//;
const ANY_REMOVE = /(?<!#|\b(?:metric|exemplars)\.)\b(remove)\b(?!\(\w+: )/g;

export function localRemovalFaults(files: readonly SourceFile[]): string[] {
  return files
    .filter(({ path }) => path.startsWith("src/") && path !== REMOVER && !(path in OTHERS))
    .filter(({ text }) => /remove|truncate/.test(text))
    .flatMap(({ path, text }) => {
      const code = codeOnly(text);
      const patterns = INGESTER.test(path) ? [...ANYWHERE, ANY_REMOVE] : ANYWHERE;
      const found = patterns.flatMap((pattern) => findAll(code, pattern));
      const faults = found.map(
        ({ line, text: name }) => `${path}:${line}: ${name}: go through ${REMOVER}, with a reason`,
      );
      return [...new Set(faults)];
    });
}
