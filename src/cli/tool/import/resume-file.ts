/** Remembers which blocks or days of the source an interrupted import has finished. Without it they are only read again. */

import { createHash } from "node:crypto";
import * as z from "zod";
import type { FileSystem } from "../../../base/file-system.ts";
import { tryParseJson } from "../../../base/parse-json.ts";
import { formatTombstones } from "../../../tsdb/block/tombstones.ts";
import { discardFile } from "../../../tsdb/data-remover.ts";
import type { SourceBlock } from "./source.ts";

const TALLY = z.object({
  /** Samples in the source, after tombstones. */
  source: z.number(),
  /** Samples that were not sent or stored, by reason. */
  duplicate: z.number(),
  /** Those of the duplicates that had another value. */
  conflicting: z.number().default(0),
  misdated: z.number(),
  expired: z.number(),
  /** Blocks that were sent now, that the server had already, and that it gave no counts for. */
  uploaded: z.number(),
  present: z.number(),
  uncounted: z.number(),
  sentSeries: z.number(),
  storedSeries: z.number(),
  storedSamples: z.number(),
});

export type Tally = z.infer<typeof TALLY>;

export function emptyTally(): Tally {
  return Object.fromEntries(TALLY.keyof().options.map((key) => [key, 0])) as Tally;
}

export function addTally(sum: Tally, added: Tally): void {
  for (const key of TALLY.keyof().options) sum[key] += added[key];
}

const PROBE = z.object({
  labels: z.array(z.object({ name: z.string(), value: z.string() })).readonly(),
  times: z.array(z.number()).readonly(),
  values: z.array(z.string()).readonly(),
});

const STATE = z.object({
  version: z.literal(1),
  blocks: z.record(
    z.string(),
    z.object({
      lastUlid: z.ulid(),
      tally: TALLY,
      probes: z.array(PROBE),
      /** Samples that a server returned twice. */
      repeated: z.number().optional(),
    }),
  ),
});

export type Finished = z.infer<typeof STATE>["blocks"][string];

export class ResumeFile {
  readonly #files: FileSystem;
  readonly #path: string;
  #blocks: Record<string, Finished> = {};

  /** `job`: everything that decides what is uploaded, and where. */
  constructor(files: FileSystem, directory: string, job: unknown) {
    this.#files = files;
    this.#path = `${directory}/muninn-import-${digestOf(JSON.stringify(job))}.json`;
  }

  async load(): Promise<void> {
    const bytes = await this.#files.readFile(this.#path).catch(() => new Uint8Array());
    this.#blocks = STATE.safeParse(tryParseJson(Buffer.from(bytes).toString())).data?.blocks ?? {};
  }

  /** A text stands for a day of a server. */
  get(block: SourceBlock | string): Finished | undefined {
    return this.#blocks[keyOf(block)];
  }

  async add(block: SourceBlock | string, finished: Finished): Promise<void> {
    this.#blocks[keyOf(block)] = finished;
    const state = JSON.stringify({ version: 1, blocks: this.#blocks });
    await this.#files.writeFileAtomic(this.#path, Buffer.from(state));
  }

  async discard(): Promise<void> {
    await discardFile(this.#files, this.#path);
  }
}

function keyOf(block: SourceBlock | string): string {
  if (typeof block === "string") return block;
  const { meta, tombstones } = block;
  return tombstones ? `${meta.ulid} ${digestOf(formatTombstones(tombstones))}` : meta.ulid;
}

function digestOf(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest("hex").slice(0, 16);
}
