/** `thanos.source` in a block's meta.json, which says who made it, and so who else may have its samples. */
const INGESTER = "receive";
const COMPACTOR = "compactor";
const COMPACTOR_OF_UPLOADS = "compactor-uploads";

/** The block has samples that were never pushed here: of a sidecar, of promtool, or compacted from such blocks. */
export function isUpload(source: string): boolean {
  return source !== INGESTER && source !== COMPACTOR;
}

/** Of a block that is made of blocks with these. */
export function compactedSource(sources: readonly string[]): string {
  return sources.some(isUpload) ? COMPACTOR_OF_UPLOADS : COMPACTOR;
}
