/**
 * Bytes that can be had again from elsewhere, kept near for a while. A cache never fails and never makes anybody wait for long: what it
 * cannot say in time, it does not have. Implementations: memory (one process), Redis and Memcached (shared).
 *
 * A key is text such as `chunks:TENANT:BLOCK:…`: whoever makes it puts the tenant in front of all that the tenant can choose.
 */
export interface Cache {
  /** In the order of the keys; undefined: not there. Never rejects. The bytes are shared: nobody changes them. */
  get(keys: readonly string[]): Promise<(Uint8Array | undefined)[]>;
  /** Returns at once, and whether it is kept is left open. The bytes must not change any more. */
  set(key: string, value: Uint8Array, ttlMs: number): void;
  close(): Promise<void>;
}
