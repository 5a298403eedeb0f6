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
  /** By mark and modification time: the earliest uptime at which it can have been written. */
  readonly writtenMs: ReadonlyMap<string, number>;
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
    const writtenMs = new Map<string, number>();
    const dated = new Map<string, Dated<Mark>>();
    for (const [name, mark] of marks) {
      const key = `${name} ${mark.modifiedMs}`;
      const storedMs = afterGaps(mark.modifiedMs, gaps);
      const claimedMs = uptimeMs - Math.max(0, bucketNowMs - storedMs);
      const atMs = last?.writtenMs.get(key) ?? Math.max(claimedMs, last?.uptimeMs ?? -Infinity);
      writtenMs.set(key, atMs);
      const modifiedMs = Math.max(mark.modifiedMs, Math.floor(bucketNowMs - (uptimeMs - atMs)));
      dated.set(name, { ...mark, modifiedMs, isBackdated: modifiedMs > storedMs + BACKDATED_MS });
    }
    this.#tenants.set(tenant, { uptimeMs, writtenMs });
    return dated;
  }

  forget(tenant: string): void {
    this.#tenants.delete(tenant);
  }
}
