/** Nothing is deleted on the word of a bucket that may be the wrong one (docs/ring.md#an-emptied-or-exchanged-bucket). */
export interface BucketTrust {
  /** Why it may be, as of the last read of its ID. */
  readonly doubt: string | undefined;
  /** Why its deletions may not be meant for the data of a peer, which may yet hold it. */
  readonly peerDoubt?: string | undefined;
  /** Call it after reading a deletion, and before applying it. Reads the ID again, and rejects in doubt. */
  mustBeTrusted(): Promise<void>;
  /** Rejects if deletions that the bucket had before this disk came to it would remove the tenant's uploads. */
  mustKeepUploads?(tenant: string): Promise<void>;
}
