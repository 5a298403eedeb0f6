/** What one request reads, counted on the way: from the bucket, and in all. */
import type { ByteSource } from "../base/byte-source.ts";
import { OpError } from "../base/errors.ts";
import type { BucketCost } from "../rpc/store-gateway.ts";

/** Parts of a block, under the names that Mimir's metrics have for them. */
export type DataType = "postings" | "series" | "chunks";

export class ReadTally {
  /** See BlocksResponse.tombstones. */
  readonly tombstones = new Map<string, string>();
  requests = 0;
  bytes = 0;
  readonly #fetched = new Map<DataType, number>();
  readonly #touched = new Map<DataType, number>();
  readonly #chunkBytesMax: number;

  /** A read of chunks that would pass `chunkBytesMax` fails before it begins. */
  constructor(chunkBytesMax = Infinity) {
    this.#chunkBytesMax = chunkBytesMax;
  }

  get cost(): BucketCost {
    return { requests: this.requests, bytes: this.bytes };
  }

  /** Bytes that the bucket gave, by what they were wanted for. */
  get fetched(): ReadonlyMap<DataType, number> {
    return this.#fetched;
  }

  /** Bytes that were read, wherever they came from. */
  get touched(): ReadonlyMap<DataType, number> {
    return this.#touched;
  }

  request(bytes: number): void {
    this.requests++;
    this.bytes += bytes;
  }

  /** Counts what reading the source takes from the bucket. */
  fromBucket(source: ByteSource, typeAt: (offsetBytes: number) => DataType): ByteSource {
    return counted(source, (offsetBytes, lengthBytes) => {
      this.request(lengthBytes);
      add(this.#fetched, typeAt(offsetBytes), lengthBytes);
    });
  }

  /** Counts what is read of the source. */
  inAll(source: ByteSource, typeAt: (offsetBytes: number) => DataType): ByteSource {
    return counted(source, (offsetBytes, lengthBytes) => {
      const type = typeAt(offsetBytes);
      const limit = this.#chunkBytesMax;
      if (type === "chunks" && (this.#touched.get(type) ?? 0) + lengthBytes > limit) {
        const message = `the request would read more than the ${limit} bytes of chunks that it allows`;
        throw new OpError("max-chunks-bytes-per-query", message, { limit });
      }
      add(this.#touched, type, lengthBytes);
    });
  }
}

function counted(
  source: ByteSource,
  count: (offsetBytes: number, lengthBytes: number) => void,
): ByteSource {
  return {
    name: source.name,
    sizeBytes: source.sizeBytes,
    read: (offsetBytes, lengthBytes, signal) => {
      count(offsetBytes, lengthBytes);
      return source.read(offsetBytes, lengthBytes, signal);
    },
  };
}

function add(sums: Map<DataType, number>, type: DataType, bytes: number): void {
  sums.set(type, (sums.get(type) ?? 0) + bytes);
}
