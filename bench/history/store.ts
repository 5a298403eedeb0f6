/**
 * Prepares a data set for each server when it is first needed. A folder gets its name only when it is complete, and servers
 * run on copies, so several runs can share the prepared data.
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { rename, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { must } from "../../src/base/assert.ts";
import { MUNINN, VICTORIA_METRICS, withFlags } from "../servers/kinds.ts";
import { Server, type ServerKind } from "../servers/server.ts";
import { eagerCompactor, untilAtRest } from "./compactor.ts";
import type { DataSet } from "./data-sets.ts";
import type { HistoryOptions } from "./options.ts";
import { writeRawBlocks } from "./raw-blocks.ts";
import { DAY_MS } from "./samples.ts";
import { fillVictoriaMetrics } from "./victoria-metrics.ts";

export const TENANT = must(MUNINN.tenant, "a tenant");
/** By then the compactor takes a day as finished, and no ingester is asked for it. */
const AGE_MIN_MS = 14 * 3_600_000;

export interface RawData {
  /** Holds the blocks and nothing else. */
  readonly folder: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly samples: number;
}

export interface CompactionCost {
  readonly cpuSeconds: number;
  readonly peakBytes: number;
}

let temporary: string | undefined;

/** For what is not kept. All programs of a run share it. */
function temporaryRoot(): string {
  if (temporary !== undefined) return temporary;
  const folder = mkdtempSync(join(tmpdir(), "muninn-history-"));
  process.once("exit", () => rmSync(folder, { recursive: true, force: true }));
  // Exit handlers do not run when a signal ends the process, and this is gigabytes.
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));
  temporary = folder;
  return folder;
}

export class Store {
  readonly set: DataSet;
  readonly folder: string;
  readonly #buckets: string;

  constructor(set: DataSet, { keep, keepBuckets }: HistoryOptions) {
    this.set = set;
    this.folder = join(keep ?? temporaryRoot(), set.name);
    this.#buckets = join(keepBuckets ?? temporaryRoot(), set.name);
  }

  /** The data ends shortly before its preparation, so that its newest days are merged as little as in a live bucket. */
  async raw(): Promise<RawData> {
    const folder = await prepared(join(this.folder, "raw"), async (draft) => {
      const endMs = Math.floor((Date.now() - AGE_MIN_MS) / DAY_MS) * DAY_MS;
      const samples = await writeRawBlocks(join(draft, "blocks"), this.set.blocks(endMs));
      const facts = { startMs: endMs - this.set.days * DAY_MS, endMs, samples };
      writeFileSync(join(draft, "facts.json"), JSON.stringify(facts));
    });
    const facts = JSON.parse(readFileSync(join(folder, "facts.json"), "utf8")) as RawData;
    return { ...facts, folder: join(folder, "blocks") };
  }

  /** Its data directory, after a forced merge. */
  async victoriaMetrics(): Promise<string> {
    const { endMs } = await this.raw();
    return await prepared(join(this.folder, "victoria-metrics"), async (draft) => {
      await using server = await Server.start(VICTORIA_METRICS);
      await fillVictoriaMetrics(server, must(this.set.floats, "floats")(endMs));
      await server.stop();
      copyFolder(join(server.folder, "data"), draft);
    });
  }

  /** The bucket after the compactor of this Muninn has come to rest. */
  async bucket(kind: ServerKind): Promise<{ folder: string; cost: CompactionCost }> {
    const raw = await this.raw();
    const folder = await prepared(join(this.#buckets, `compacted-${kind.name}`), async (draft) => {
      linkFolder(raw.folder, join(draft, "bucket", TENANT));
      const flags = [
        `-blocks-storage.filesystem.dir=${draft}/bucket`,
        ...eagerCompactor(this.set.days),
      ];
      await using server = await Server.start(withFlags(kind, flags));
      await untilAtRest(server.url).catch((cause: unknown) => {
        throw new Error(`${kind.name} did not compact ${this.set.name}:\n${server.output}`, {
          cause,
        });
      });
      const cost = { cpuSeconds: server.cpuSeconds(), peakBytes: server.peakResidentBytes() };
      await server.stop();
      writeFileSync(join(draft, "cost.json"), JSON.stringify(cost));
    });
    const cost = JSON.parse(readFileSync(join(folder, "cost.json"), "utf8")) as CompactionCost;
    return { folder: join(folder, "bucket"), cost };
  }
}

async function prepared(folder: string, make: (draft: string) => Promise<void>): Promise<string> {
  if (existsSync(folder)) return folder;
  console.log(`preparing ${folder}`);
  mkdirSync(dirname(folder), { recursive: true });
  const draft = mkdtempSync(`${folder}.draft-`);
  try {
    await make(draft);
    if (!existsSync(folder)) await rename(draft, folder);
  } finally {
    await rm(draft, { recursive: true, force: true });
  }
  return folder;
}

/** Hard links, for files that are replaced but never changed. Both folders must be on one file system. */
export function linkFolder(from: string, to: string): void {
  mkdirSync(dirname(to), { recursive: true });
  execFileSync("cp", ["-alT", from, to]);
}

export function copyFolder(from: string, to: string): void {
  execFileSync("cp", ["-aT", from, to]);
}
