/** The ingester's sections of the manifest (docs/internals/formats/manifest.md). */
import * as z from "zod";
import type { Manifest, Section } from "../tsdb/manifest.ts";

const entry = z.object({
  min: z.number().optional(),
  max: z.number(),
  uploaded: z.boolean().optional(),
});

const applied = z.object({
  /** False if it is unknown which deletions the local data predates. */
  complete: z.boolean(),
  tenants: z.array(
    z.object({
      tenant: z.string(),
      /** IDs of the applied deletions, each with the first sequence number that included it. */
      finished: z.array(z.tuple([z.string(), z.number()])),
      /** If present, only these blocks are known to be older than the other finished deletions. */
      older_blocks: z.array(z.string()).optional(),
    }),
  ),
});

export type BlockEntry = z.infer<typeof entry>;
export type AppliedDeletions = z.infer<typeof applied>["tenants"][number];

export interface Sections {
  readonly sequence: Section<number>;
  /** The local blocks, keyed by "TENANT/ULID". */
  readonly blocks: Section<Record<string, BlockEntry>>;
  readonly walReplaced: Section<boolean>;
  readonly dropped: Section<string>;
  readonly applied: Section<z.infer<typeof applied>>;
  readonly lastWrite: Section<number>;
  /** Written by releases up to 0.4.0 only. */
  readonly unchecked: Section<Record<string, number>>;
}

export function sectionsOf(manifest: Manifest): Sections {
  return {
    sequence: manifest.section("sequence", z.number()),
    blocks: manifest.section("blocks", z.record(z.string(), entry)),
    walReplaced: manifest.section("wal_replaced", z.boolean()),
    dropped: manifest.section("dropped", z.string()),
    applied: manifest.section("series_deletions", applied),
    lastWrite: manifest.section("last_write", z.number()),
    unchecked: manifest.section("unchecked_blocks", z.record(z.string(), z.number())),
  };
}
