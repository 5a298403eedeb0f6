/** Backups of the tenant's blocks, of which some resolutions are restored beside whatever the bucket has by then. */
import type { SavedSlot } from "./model.ts";
import { HOUR_MS, MINUTE_MS, RESOLUTIONS, type Resolution } from "./steps.ts";
import { markKeys, TENANT_MARK } from "./store.ts";
import type { World } from "./world.ts";

const RESOLUTIONS_MS = { raw: 0, fiveMinutes: 5 * MINUTE_MS, hour: HOUR_MS };

interface SavedBlock {
  readonly ulid: string;
  readonly folder: string;
  readonly minTime: number;
  readonly maxTime: number;
  readonly thanos?: { readonly downsample?: { readonly resolution: number } };
}

interface Backup {
  readonly blocks: readonly SavedBlock[];
  /** Those that it is known to have at each resolution. */
  readonly slots: ReadonlyMap<Resolution, readonly SavedSlot[]>;
}

export class Backups {
  readonly #world: World;
  #backups: Backup[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  forget(): void {
    this.#backups = [];
  }

  async take(isAtRest: boolean): Promise<void> {
    const { store, model } = this.#world;
    if (await store.has(TENANT_MARK)) return;
    const blocks: SavedBlock[] = [];
    for (const key of await store.keys()) {
      if (!key.endsWith("/meta.json")) continue;
      const meta = JSON.parse(new TextDecoder().decode(store.backup.get(key)));
      const folder = key.slice(0, -"meta.json".length);
      if (!store.marked.has(meta.ulid)) blocks.push({ ...meta, folder });
    }
    const known = isAtRest ? RESOLUTIONS : [];
    this.#backups.push({ blocks, slots: new Map(known.map((one) => [one, model.storedAt(one)])) });
  }

  async restore(pick: number, resolutions: readonly Resolution[]): Promise<void> {
    const { store, model } = this.#world;
    const backup = this.#backups[pick % this.#backups.length];
    if (backup === undefined) return;
    const wantedMs = resolutions.map((resolution) => RESOLUTIONS_MS[resolution]);
    for (const { ulid, folder, minTime, maxTime, thanos } of backup.blocks) {
      if (!wantedMs.includes(thanos?.downsample?.resolution ?? 0)) continue;
      for (const [key, bytes] of store.backup) {
        if (key.startsWith(folder)) await store.put(key, bytes);
      }
      for (const key of markKeys(ulid, "deletion-mark.json")) await store.delete(key);
      model.restored({ fromMs: minTime, untilMs: maxTime, isBackup: true });
    }
    const finest = RESOLUTIONS.find((resolution) => resolutions.includes(resolution));
    const slots = (finest && backup.slots.get(finest)) ?? [];
    for (const { k, site, hourMs, blockEndMs } of slots) {
      model.writeAgain([{ k, site, hourMs }], blockEndMs, finest);
    }
  }
}
