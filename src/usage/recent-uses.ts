/** The uses that this process has seen lately, until they are in the bucket. Times are monotonic. */
import type { Read } from "./reads.ts";
import { KEY_CHARACTERS_MAX, keyOf, type Source, USES_MAX } from "./tenant-record.ts";

/** A use this soon after a saved one is not saved. Twice this must be below PRECISION_MS. */
export const REPEAT_MS: number = 20 * 60_000;

/** Of all tenants together, in characters; an entry counts as its key and ENTRY_SIZE. */
const SIZE_MAX = 2 ** 25;
/** Of the process's memory, if that is less. */
const MEMORY_SHARE = 1 / 64;
const ENTRY_SIZE = 100;
const TENANTS_MAX = 20_000;

export interface RecentUse {
  atMs: number;
  source: Source;
  /** "written" becomes "saved" once it is read back: some S3 servers ignore a write's condition. */
  state: "new" | "written" | "saved";
}

export interface RecentTenant {
  readonly uses: Map<string, RecentUse>;
  /** Of the tenant's latest deletion when these were seen, or 0. */
  readonly deletedAtMs: number;
  characters: number;
  /** The latest use for which there was no room. */
  lost: RecentUse | undefined;
}

export class RecentUses {
  readonly #tenants = new Map<string, RecentTenant>();
  readonly #deletedAtMs: (tenant: string) => number;
  readonly #sizeMax: number;
  #size = 0;

  constructor(deletedAtMs: (tenant: string) => number, memoryBytes = Infinity) {
    this.#sizeMax = Math.min(SIZE_MAX, memoryBytes * MEMORY_SHARE);
    this.#deletedAtMs = deletedAtMs;
  }

  get tenants(): string[] {
    return [...this.#tenants.keys()];
  }

  /** Uses from before a deletion of the tenant are gone with it. */
  of(tenant: string): RecentTenant | undefined {
    const own = this.#tenants.get(tenant);
    if (own === undefined || own.deletedAtMs === this.#deletedAtMs(tenant)) return own;
    this.forget(tenant);
    return undefined;
  }

  /** False if there is not even room to note the loss. */
  add(tenant: string, reads: readonly Read[], source: Source, atMs: number): boolean {
    let own = this.of(tenant);
    if (own === undefined) {
      if (this.#tenants.size >= TENANTS_MAX) return false;
      const deletedAtMs = this.#deletedAtMs(tenant);
      own = { uses: new Map(), deletedAtMs, characters: 0, lost: undefined };
      // A copy, because the name may be a slice of a long header.
      this.#tenants.set(structuredClone(tenant), own);
    }
    for (const read of reads) {
      const key = keyOf(read);
      const known = own.uses.get(key);
      if (known !== undefined) {
        if (atMs - known.atMs >= REPEAT_MS) Object.assign(known, { atMs, source, state: "new" });
      } else if (this.#hasRoom(own, key)) {
        own.uses.set(key, { atMs, source, state: "new" });
        own.characters += key.length;
        this.#size += key.length + ENTRY_SIZE;
      } else own.lost = { atMs, source, state: "new" };
    }
    return true;
  }

  /** Drops what is saved and no longer spares a write. */
  prune(tenant: string, nowMs: number): void {
    const own = this.of(tenant);
    if (own === undefined) return;
    for (const [key, { state, atMs }] of own.uses) {
      if (state !== "saved" || nowMs - atMs < REPEAT_MS) continue;
      own.uses.delete(key);
      own.characters -= key.length;
      this.#size -= key.length + ENTRY_SIZE;
    }
    if (own.lost?.state === "saved") own.lost = undefined;
    if (own.uses.size === 0 && own.lost === undefined) this.#tenants.delete(tenant);
  }

  forget(tenant: string): void {
    const own = this.#tenants.get(tenant);
    if (own !== undefined) this.#size -= own.characters + own.uses.size * ENTRY_SIZE;
    this.#tenants.delete(tenant);
  }

  #hasRoom({ uses, characters }: RecentTenant, key: string): boolean {
    return (
      uses.size < USES_MAX &&
      characters + key.length <= KEY_CHARACTERS_MAX &&
      this.#size < this.#sizeMax
    );
  }
}
