import type { CacheClient } from "../../src/cache/cache-client.ts";

/** Redis as tests want it: with what it holds, and how it answers. */
export class TestRedis implements CacheClient {
  readonly values = new Map<string, Uint8Array>();
  /** Before each answer. */
  answer: () => Promise<void> = async () => undefined;
  calls = 0;

  async get(key: string): Promise<Uint8Array | null> {
    this.calls++;
    await this.answer();
    return this.values.get(key) ?? null;
  }

  async set(key: string, value: Uint8Array): Promise<void> {
    this.calls++;
    await this.answer();
    this.values.set(key, value);
  }

  onError(): void {}
  close(): void {}
}
