/** Compares the credentials and runtime files of the members, by the digests in their gossip metadata (decision 44). */
import type { Registry } from "prom-client";
import type { Clock } from "../base/clock.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { FileDifference } from "../ui/views.ts";
import { parseMeta } from "./members.ts";
import { reportFileVersions } from "./metrics.ts";

/** By their keys in the metadata. */
const SETTINGS = { auth: "auth.credentials_file", runtime: "runtime_config.file" } as const;
type FileKey = keyof typeof SETTINGS;
const KEYS = Object.keys(SETTINGS) as FileKey[];

/** Of what is in force; "" without the file. */
export type FileDigests = Readonly<Record<FileKey, string>>;

interface Entry {
  readonly name: string;
  readonly isOwn: boolean;
  readonly role: string | undefined;
  readonly digest: string;
}

export class FileVersions {
  readonly #gossip: Pick<Gossip, "members" | "status"> | undefined;
  readonly #clock: Clock;
  /** On the monotonic clock. */
  readonly #sinceMs = new Map<FileKey, number>();
  readonly #parsed = new WeakMap<Uint8Array, ReturnType<typeof parseMeta>>();

  /** A single process has no `gossip`. */
  constructor(
    gossip: Pick<Gossip, "members" | "status" | "onMemberChange"> | undefined,
    { clock, registry }: { readonly clock: Clock; readonly registry: Registry },
  ) {
    this.#gossip = gossip;
    this.#clock = clock;
    gossip?.onMemberChange(() => this.review());
    reportFileVersions(registry, () => KEYS.map((key) => [SETTINGS[key], this.#isOdd(key)]));
  }

  /** Call when this member's own files have changed. */
  review(): void {
    for (const key of KEYS) {
      if (this.#groups(key).length < 2) this.#sinceMs.delete(key);
      else this.#sinceMs.getOrInsert(key, this.#clock.monotonicMs());
    }
  }

  differences(): FileDifference[] {
    this.review();
    return [...this.#sinceMs].map(([key, sinceMs]) => ({
      setting: SETTINGS[key],
      groups: this.#groups(key).map((group) => ({
        names: group.map(({ name }) => name).sort(),
        hasFile: group[0]?.digest !== "",
      })),
      forMs: this.#clock.monotonicMs() - sinceMs,
    }));
  }

  /** Without a largest group, every member is. */
  #isOdd(key: FileKey): boolean {
    const [largest = [], ...others] = this.#groups(key);
    const isTie = others[0]?.length === largest.length;
    return (isTie ? [largest, ...others] : others).flat().some(({ isOwn }) => isOwn);
  }

  #groups(key: FileKey): Entry[][] {
    const own = this.#gossip?.status.nodeName;
    const entries = (this.#gossip?.members ?? []).flatMap(({ name, status, meta }): Entry[] => {
      const texts = this.#parsed.getOrInsertComputed(meta, parseMeta);
      const digest = texts[key];
      // A member that is starting publishes none.
      if (status !== "alive" || digest === undefined) return [];
      return [
        { name: texts["ingester"] ?? name, isOwn: name === own, role: texts["role"], digest },
      ];
    });
    // A role may do without a file, but not only some of its members.
    const rolesWithFile = new Set(
      entries.filter(({ digest }) => digest !== "").map(({ role }) => role),
    );
    const compared = entries.filter(({ role }) => rolesWithFile.has(role));
    return [...Map.groupBy(compared, ({ digest }) => digest).values()].sort(
      (left, right) => right.length - left.length,
    );
  }
}
