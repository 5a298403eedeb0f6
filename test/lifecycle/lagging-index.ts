/** The bucket index of one component, which can stay at an old version as if the component ran in a process of its own. */
import type { BucketIndex } from "../../src/blocks/bucket-index.ts";
import type { BucketIndexes } from "../../src/blocks/bucket-indexes.ts";
import { TENANT } from "./steps.ts";

export class LaggingIndex implements Pick<BucketIndexes, "get" | "getSoon" | "peek" | "reload"> {
  /** Undefined: it is up to date. */
  held: BucketIndex | undefined;
  readonly #current: BucketIndexes;

  constructor(current: BucketIndexes) {
    this.#current = current;
  }

  async get(tenant: string): Promise<BucketIndex> {
    return this.#heldFor(tenant) ?? (await this.#current.get(tenant));
  }

  async getSoon(tenant: string, options?: object): Promise<BucketIndex | undefined> {
    return this.#heldFor(tenant) ?? (await this.#current.getSoon(tenant, options));
  }

  peek(tenant: string): BucketIndex | undefined {
    return this.#heldFor(tenant) ?? this.#current.peek(tenant);
  }

  reload(tenant: string): Promise<BucketIndex> {
    this.held = undefined;
    return this.#current.reload(tenant);
  }

  #heldFor(tenant: string): BucketIndex | undefined {
    return tenant === TENANT ? this.held : undefined;
  }
}
