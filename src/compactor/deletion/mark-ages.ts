/**
 * Modification times are only as good as the bucket's clock, which in a directory is also ours. So a mark ages by the monotonic
 * clock from when it is first seen, and is no older than the last review that did not find it.
 */
import type { Times } from "./clock-check.ts";
import { afterGaps } from "./clock-gaps.ts";

const BACKDATED_MS = 10 * 60_000;

/** `isBackdated`: its modification time is wrong, which only this process knows until the mark is written again. */
export type Dated<Mark> = Mark & { readonly isBackdated?: boolean };

interface Seen {
  readonly uptimeMs: number;
  /** By mark and modification time. */
  readonly ages: ReadonlyMap<string, Age>;
}

interface Age {
  /** The earliest uptime at which it can have been written. */
  readonly atMs: number;
  readonly isBackdated: boolean;
}

export class MarkAges {
  readonly #tenants = new Map<string, Seen>();

  /** Takes all marks of a tenant. Returns them with the modification times that their ages allow. */
  dated<Mark extends { readonly modifiedMs: number }>(
    tenant: string,
    marks: ReadonlyMap<string, Mark>,
    { nowMs, bucketNowMs = nowMs, uptimeMs, gaps }: Times,
  ): Map<string, Dated<Mark>> {
    const last = this.#tenants.get(tenant);
    const ages = new Map<string, Age>();
    const dated = new Map<string, Dated<Mark>>();
    for (const [name, mark] of marks) {
      const key = `${name} ${mark.modifiedMs}`;
      const storedMs = afterGaps(mark.modifiedMs, gaps);
      const claimedMs = uptimeMs - Math.max(0, bucketNowMs - storedMs);
      const earliestMs = last?.uptimeMs ?? -Infinity;
      const { atMs, isBackdated } = last?.ages.get(key) ?? {
        atMs: Math.max(claimedMs, earliestMs),
        isBackdated: claimedMs < earliestMs - BACKDATED_MS,
      };
      ages.set(key, { atMs, isBackdated });
      const modifiedMs = Math.max(mark.modifiedMs, Math.floor(bucketNowMs - (uptimeMs - atMs)));
      dated.set(name, { ...mark, modifiedMs, isBackdated });
    }
    this.#tenants.set(tenant, { uptimeMs, ages });
    return dated;
  }

  forget(tenant: string): void {
    this.#tenants.delete(tenant);
  }
}
