/** `thanos.source` in a block's meta.json, which says what kind of program made it, but not whose: see ingested.ts. */
export const INGESTER = "receive";
const COMPACTOR = "compactor";
const COMPACTOR_OF_UPLOADS = "compactor-uploads";
const SIDECAR = "sidecar";

/** The block has samples that were never pushed here: of a sidecar, of promtool, or compacted from such blocks. */
export function isUpload(source: string): boolean {
  return source !== INGESTER && source !== COMPACTOR;
}

/** False: no sidecar uploaded the block, nor any of its inputs. */
export function mayBeFromSidecar(source: string): boolean {
  return source === SIDECAR || source === COMPACTOR_OF_UPLOADS;
}

/** Of a block that is made of blocks with these. */
export function compactedSource(sources: readonly string[]): string {
  return sources.some(isUpload) ? COMPACTOR_OF_UPLOADS : COMPACTOR;
}
