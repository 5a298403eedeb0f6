interface PoolEntry {
  readonly http: { close(): Promise<void> };
}

/** Clients by instance. One that is replaced or removed is closed once its calls in flight end. */
export abstract class ClientPool<Entry extends PoolEntry> {
  protected readonly entries = new Map<string, Entry>();
  readonly #closing = new Set<Promise<void>>();

  protected replace(instanceId: string, entry: Entry): void {
    const before = this.entries.get(instanceId);
    if (before !== undefined) this.#close(before);
    this.entries.set(instanceId, entry);
  }

  /** Closes the clients of all other instances. */
  retain(instanceIds: ReadonlySet<string>): void {
    for (const [instanceId, entry] of this.entries) {
      if (instanceIds.has(instanceId)) continue;
      this.entries.delete(instanceId);
      this.#close(entry);
    }
  }

  /** Resolves when no call is in flight. */
  async close(): Promise<void> {
    this.retain(new Set());
    await Promise.all(this.#closing);
  }

  #close({ http }: Entry): void {
    const closed = http.close().finally(() => this.#closing.delete(closed));
    this.#closing.add(closed);
  }
}
