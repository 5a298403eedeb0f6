/** Everybody who writes data: Prometheus by remote write, sidecars and people with blocks, and programs that share the bucket. */
import assert from "node:assert/strict";
import type { OpError } from "../../src/base/errors.ts";
import { newUlid } from "../../src/base/ulid.ts";
import { readDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import type { SeriesDeletion } from "../../src/blocks/deletions/series-deletions.ts";
import type { Slot } from "./model.ts";
import { BLOCK_PATHS, type BlockFiles, batchOf, blockOf } from "./samples.ts";
import {
  type BlockStep,
  DAY_MS,
  EXCLUDED_TENANT,
  type Foreign,
  HOUR_MS,
  type Key,
  TENANT,
} from "./steps.ts";
import { markKeys, TENANT_MARK } from "./store.ts";
import type { World } from "./world.ts";

const SHARED_SOURCE = "01KD0000000000000000000000";
/** `compactor_partial_block_deletion_delay` */
const PARTIAL_DELAY_MS = DAY_MS;

interface Block {
  readonly ulid: string;
  readonly slots: readonly Slot[];
  readonly endMs: number;
  readonly files: BlockFiles;
  readonly madeAtMs: number;
}

export class Writers {
  readonly #world: World;
  #copied: Block[] = [];
  #unfinished: Block[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  forgetBlocks(): void {
    this.#copied = [];
    this.#unfinished = [];
  }

  abandonCopy(ulid: string): void {
    this.#unfinished = this.#unfinished.filter((block) => block.ulid !== ulid);
  }

  async push(keys: readonly Key[], hoursAgo: readonly number[]): Promise<void> {
    const { server, store, time, hourMs } = this.#world;
    for (const ago of hoursAgo) {
      const slots = keys.map((k) => ({ k, site: "" as const, hourMs: hourMs - ago * HOUR_MS }));
      const pushed = time.during(server.parts.ingester.ingester.push(TENANT, batchOf(slots)));
      if (await store.has(TENANT_MARK)) {
        await assert.rejects(pushed, (error) => (error as OpError).code === "tenant-deleted");
        return;
      }
      assert.deepEqual((await pushed).rejected, []);
      this.#world.wrote(slots, { isPushed: true });
    }
  }

  async addBlock(step: BlockStep): Promise<void> {
    if (await this.#world.store.has(TENANT_MARK)) return;
    const block = await this.#make(step);
    // The API refuses a block that a pending deletion may reach, so such a block is copied in.
    if (step.via === "upload" && !(await this.#mayBeDeleted(block)))
      return await this.#upload(block);
    if (step.via === "slow copy") {
      await this.#put(`${TENANT}/`, block, BLOCK_PATHS.slice(0, -1), 30 * DAY_MS);
      this.#unfinished.push(block);
      return;
    }
    await this.#put(`${TENANT}/`, block);
    this.#added(block);
  }

  /** One that has rested for the whole delay is abandoned. */
  async finishCopy(): Promise<void> {
    const block = this.#unfinished.pop();
    const beforeMs = this.#world.time.nowMs() - PARTIAL_DELAY_MS + HOUR_MS;
    if (block === undefined || block.madeAtMs < beforeMs) return;
    await this.#put(`${TENANT}/`, block, ["meta.json"], 30 * DAY_MS);
    this.#added(block);
  }

  /** From a saved copy, in place of whatever is left of it. */
  async copyAgain(pick: number): Promise<void> {
    const { store, model } = this.#world;
    const block = this.#copied[pick % this.#copied.length];
    if (block === undefined) return;
    await this.#put(`${TENANT}/`, block);
    for (const key of markKeys(block.ulid, "deletion-mark.json")) await store.delete(key);
    model.writeAgain(block.slots, block.endMs);
  }

  async plant(what: Foreign): Promise<void> {
    const { store, time, random } = this.#world;
    const old = { do: "block", via: "copy", keys: ["a"], endsHoursAgo: 96, hours: 2 } as const;
    const ulid = newUlid(time.nowMs() - 30 * DAY_MS, random);
    const put = (key: string) => store.put(key, "not ours", { ageMs: 30 * DAY_MS });
    switch (what) {
      case "uploads":
        store.foreign.add("uploads/");
        return await put(`uploads/${ulid}/report.pdf`);
      case "in tenant":
        store.foreign.add(ulid).add("notes.txt");
        await put(`${TENANT}/notes.txt`);
        return await put(`${TENANT}/${ulid}/report.pdf`);
      case "root block": {
        const block = await this.#make(old);
        store.foreign.add(block.ulid);
        return await this.#put("", block);
      }
      case "excluded tenant":
        await this.#put(`${EXCLUDED_TENANT}/`, await this.#make(old));
        return await this.#put(`${EXCLUDED_TENANT}/`, await this.#make(old));
    }
  }

  async #mayBeDeleted({ slots, endMs }: Block): Promise<boolean> {
    const pending = await readDeletions(this.#world.store.bucket, TENANT).catch(() => undefined);
    const reaches = ({ minTimeMs, maxTimeMs }: SeriesDeletion): boolean =>
      minTimeMs < endMs && slots.some(({ hourMs }) => hourMs <= maxTimeMs);
    return pending?.some(reaches) ?? true;
  }

  #added(block: Block): void {
    this.#copied.push(block);
    this.#world.wrote(block.slots, { endMs: block.endMs });
  }

  async #make(step: BlockStep): Promise<Block> {
    const { time, random, hourMs } = this.#world;
    const { keys, hours, site = "", source = "sidecar", ulidAheadHours = 0 } = step;
    // As in Prometheus, blocks of two hours are aligned.
    const alignedMs = hours === 2 ? 2 * HOUR_MS : HOUR_MS;
    const endMs = Math.floor((hourMs - step.endsHoursAgo * HOUR_MS) / alignedMs) * alignedMs;
    const slots = [...new Set([hours, Math.ceil(hours / 2), 1])].flatMap((ago) =>
      keys.map((k) => ({ k, site, hourMs: endMs - ago * HOUR_MS })),
    );
    const ulid = newUlid(time.nowMs() + ulidAheadHours * HOUR_MS, random);
    const files = await blockOf(slots, {
      ulid,
      minTimeMs: endMs - hours * HOUR_MS,
      maxTimeMs: endMs,
      compaction: {
        level: source === "compactor" ? 2 : 1,
        sources: [step.sharesSources ? SHARED_SOURCE : ulid],
      },
      thanos: { labels: site === "" ? {} : { site }, resolutionMs: 0, source },
    });
    return { ulid, slots, endMs, files, madeAtMs: time.nowMs() };
  }

  async #put(
    folder: string,
    { ulid, files }: Block,
    paths: readonly (keyof BlockFiles)[] = BLOCK_PATHS,
    ageMs = 0,
  ): Promise<void> {
    for (const path of paths) {
      await this.#world.store.put(`${folder}${ulid}/${path}`, files[path], { ageMs });
    }
  }

  async #upload(block: Block): Promise<void> {
    const { model, time } = this.#world;
    const compactor = await this.#world.compactor();
    if (!compactor.hasLimits || compactor.clock.aheadMs !== 0) return;
    const url = `/api/v1/upload/block/${block.ulid}`;
    const begun = await compactor.request("POST", `${url}/start`, block.files["meta.json"]);
    const isExpired = [model.settings.period, model.settings.raw].some(
      (days) => days > 0 && block.endMs + days * DAY_MS <= time.nowMs(),
    );
    if (begun.statusCode === 422 && isExpired) return;
    const responses = [begun];
    for (const path of BLOCK_PATHS.slice(0, -1)) {
      responses.push(
        await compactor.request("POST", `${url}/files?path=${path}`, block.files[path]),
      );
    }
    this.#added(block);
    // A complete upload is followed by a cleanup.
    compactor.options.connection.plannedAtMs = time.nowMs();
    model.compactorRuns({ cleans: true });
    responses.push(await compactor.request("POST", `${url}/finish`));
    for (const { statusCode, body } of responses) assert.equal(statusCode, 200, body);
    await time.leap(0);
    assert.deepEqual((await compactor.request("GET", `${url}/check`)).json(), {
      result: "complete",
    });
  }
}
