/** The reads of a head that are under way. They run in slices, so whoever takes data away waits for them. */
export class OpenReads {
  readonly #reads = new Set<Promise<unknown>>();

  get areNone(): boolean {
    return this.#reads.size === 0;
  }

  async track<Result>(read: Promise<Result>): Promise<Result> {
    this.#reads.add(read);
    try {
      return await read;
    } finally {
      this.#reads.delete(read);
    }
  }

  /** Resolves when the reads that began before this call have ended. */
  async finished(): Promise<void> {
    await Promise.allSettled(this.#reads);
  }
}
