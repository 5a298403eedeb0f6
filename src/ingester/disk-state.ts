/**
 * Keeps the manifest in step with a small file beside the WAL (docs/internals/formats/manifest.md). The file repeats the sequence
 * number, so that a restore of only one of the two directories is detected. It also has the creation time of each tenant in the WAL.
 */
import * as z from "zod";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { Serial } from "../base/serial.ts";
import { readWalId } from "../replication/wal-end.ts";
import { discardFile } from "../tsdb/data-remover.ts";
import { decodeChecked, encodeChecked, type Manifest } from "../tsdb/manifest.ts";
import { importMarkers, type Markers, walDates } from "./import-markers.ts";
import { type Sections, sectionsOf } from "./manifest-sections.ts";
import type { IngesterOptions } from "./options.ts";

const schema = z.object({ sequence: z.number(), tenants: walDates.optional() });

type Options = Pick<IngesterOptions, "wal" | "tsdbDirectory">;

export interface DiskStateDependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
  readonly manifest: Manifest;
}

export class DiskState {
  readonly sections: Sections;
  /** What `load` found out about the directories. */
  found = { mayHaveRolledBack: false, isTsdbRestored: false, isWalReplaced: false };
  readonly #options: Options;
  readonly #deps: DiskStateDependencies;
  /** The sequence file. Releases 0.1.0 and 0.2.0 delete it because of its suffix, which reveals a rollback. */
  readonly #file: string;
  readonly #writes = new Serial();
  /** The file's content; undefined if there is none. */
  #stored: z.infer<typeof schema> | undefined;
  /** Each tenant's creation time. A missing entry means 0, and null means that the time is a guess. */
  #dates: Map<string, number | null> | undefined;
  #markers: Markers | undefined;
  #isRecovered = false;
  #mustRaise = false;

  constructor(options: Options, deps: DiskStateDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#file = `${options.wal.directory}/~sequence.tmp`;
    this.sections = sectionsOf(deps.manifest);
  }

  /** Call before the WAL and the tenants are opened. */
  async load(): Promise<void> {
    const { files, logger, manifest } = this.#deps;
    await manifest.load();
    const bytes = await unlessMissing(files.readFile(this.#file));
    const stored = schema.safeParse(bytes && decodeChecked(bytes)).data;
    if (bytes && !stored) logger.warn({ file: this.#file }, "the WAL's sequence file is corrupt");
    this.#stored = stored;
    const { sequence, applied, walReplaced } = this.sections;
    // A restored WAL may hold samples that later deletions removed, so those deletions must be applied again.
    const tenants = (applied.value?.tenants ?? []).map((one) => ({
      ...one,
      finished: one.finished.filter(([, at]) => at <= (stored?.sequence ?? Infinity)),
    }));
    applied.stage({ complete: stored !== undefined && applied.value?.complete === true, tenants });
    const markers = await importMarkers(this.#options, this.sections, this.#deps);
    this.#markers = markers;
    const dates = markers ? markers.dates : stored?.tenants;
    this.#dates = dates && new Map(dates);
    const pairedId = await readWalId(files, this.#options.tsdbDirectory);
    const isOtherWal =
      pairedId !== undefined && pairedId !== (await readWalId(files, this.#options.wal.directory));
    // Store this now, because the replay forgets the paired ID even if the start is then refused.
    if (isOtherWal || markers?.isWalRestored) await walReplaced.set(true);
    this.found = {
      mayHaveRolledBack: markers ? markers.mayHaveRolledBack : stored === undefined,
      isTsdbRestored: markers?.isTsdbRestored || (sequence.value ?? 0) < (stored?.sequence ?? 0),
      isWalReplaced: walReplaced.value === true,
    };
  }

  /** Returns the creation time of the tenant's samples in the WAL, or undefined if it is unknown. */
  dateOf(tenant: string): number | undefined {
    if (this.#dates?.has(tenant) === false) return 0;
    return this.#dates?.get(tenant) ?? undefined;
  }

  /** Stores a tenant's creation time, or null for a guess. Call before its head gets a sample. */
  setDate(tenant: string, createdAtMs: number | null): Promise<void> {
    return this.#writes.run(async () => {
      if (this.#dates === undefined || this.dateOf(tenant) === createdAtMs) return;
      const dates = new Map(this.#dates).set(tenant, createdAtMs);
      if (this.#stored) await this.#write(this.#stored.sequence, dates);
      this.#dates = dates;
    });
  }

  /** Saves the recovered state. Call after the start has reported its losses. */
  async finishRecovery(
    dates: Iterable<[tenant: string, createdAtMs: number | null]>,
  ): Promise<void> {
    const before = JSON.stringify(withoutZeros(this.#dates ?? []));
    this.#dates = new Map(dates);
    this.#isRecovered = true;
    this.sections.walReplaced.stage(undefined);
    if (this.found.isTsdbRestored) this.raise();
    const mustBeCurrent =
      this.#markers !== undefined || before !== JSON.stringify(withoutZeros(this.#dates));
    const isSaved = await this.save({ mustBeCurrent });
    await this.#markers?.discard(isSaved);
  }

  /** Raises the sequence number at the next save, so that an older manifest counts as a loss. Returns the new number. */
  raise(): number {
    this.#mustRaise = true;
    return this.#sequence + 1;
  }

  get #sequence(): number {
    return Math.max(this.sections.sequence.value ?? 0, this.#stored?.sequence ?? 0);
  }

  /**
   * Saves both files and resolves to whether that worked. A failure is only logged, because a full disk must not stop queries. With
   * `mustBeCurrent` a failure also removes the sequence file, since the outdated state would delete too much.
   */
  save({ mustBeCurrent = false } = {}): Promise<boolean> {
    const { files, logger, manifest } = this.#deps;
    return this.#writes.run(async () => {
      if (!this.#isRecovered) return await manifest.save();
      const { sequence } = this.sections;
      const next = this.#mustRaise ? this.#sequence + 1 : (sequence.value ?? 0);
      this.#mustRaise = false;
      try {
        // Write the manifest first: if it were behind after a crash, it would look restored.
        if (await sequence.set(next)) {
          await this.#write(next, this.#dates);
          return true;
        }
      } catch (err) {
        logger.warn({ err, file: this.#file }, "failed to write the WAL's sequence file");
      }
      if (mustBeCurrent) {
        try {
          await discardFile(files, this.#file);
          await files.syncDirectory(this.#options.wal.directory);
          this.#stored = undefined;
        } catch (err) {
          logger.error(
            { err, file: this.#file },
            "failed to remove the WAL's outdated sequence file",
          );
        }
      }
      return false;
    });
  }

  async #write(
    sequence: number,
    dates: ReadonlyMap<string, number | null> = new Map(),
  ): Promise<void> {
    const next = { sequence, tenants: withoutZeros(dates) };
    if (JSON.stringify(next) === JSON.stringify(this.#stored)) return;
    await this.#deps.files.writeFileAtomic(this.#file, encodeChecked(next));
    this.#stored = next;
  }
}

function withoutZeros(dates: Iterable<[string, number | null]>): [string, number | null][] {
  return [...dates].filter(([, atMs]) => atMs !== 0).sort(([a], [b]) => (a < b ? -1 : 1));
}
