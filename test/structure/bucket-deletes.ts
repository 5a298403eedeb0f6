/** Only the compactor's executor marks or deletes in the bucket, apart from the ruler's own objects. */
import { codeOnly, findAll, type SourceFile } from "./source-text.ts";

const EXECUTOR = "src/compactor/deletion/executor.ts";
/** Each deletes only keys below its own prefix, and marks nothing. */
const RULER_STORES = ["src/ruler/store/bucket-rules.ts", "src/ruler/store/state-store.ts"];
/** It deletes only in a copy that no server has used (docs/internals/decisions/0040-copy-record.md), and marks nothing. */
const COPY_PRUNER = "src/cli/tool/bucket/copy/prune.ts";
/** They implement `Bucket.delete`. */
const BUCKETS = "src/objstore/";

/** `delete` of a Map or a Set is never awaited, so an alias of a bucket is found too. */
const DELETES =
  /([bB]ucket\w*(?:\([^()]*\))?\??\.delete\b|await [\w#.?]+\.delete\(|\.delete\([^;]*\)\s*\.(?:catch|then)\(|DeleteObjects?Command)/g;
/** What it takes to write a mark, or to end a series deletion. */
const MARKS =
  /(?<!function )\b(encodeDeletionMark|encodeNoCompactMark|encodeNoDownsampleMark|encodeTenantDeletion|markerCopy|finishDeletions)\(/g;
const MARK_PUTS = /(\.put(?:If)?\([^;]*?(?:_MARK_FILE|tenantDeletionMark))/g;

export function bucketDeleteFaults(files: readonly SourceFile[]): string[] {
  return files
    .filter(({ path }) => path.startsWith("src/") && path !== EXECUTOR && !path.startsWith(BUCKETS))
    .flatMap(({ path, text }) => {
      const code = codeOnly(text);
      const mayDelete = RULER_STORES.includes(path) || path === COPY_PRUNER;
      const patterns = [MARKS, MARK_PUTS, ...(mayDelete ? [] : [DELETES])];
      const lines = patterns.flatMap((pattern) => findAll(code, pattern).map(({ line }) => line));
      return [...new Set(lines)].map(
        (line) =>
          `${path}:${line}: marks or deletes in the bucket: plan an action, and let ${EXECUTOR} apply it`,
      );
    });
}
