/** Bounds what open read requests hold before any budget counts it: their text, their objects and their first allocations. */
import { OpError } from "../base/errors.ts";

/** Of the process's memory. Tenants that hold little may together take as much again. */
export const OPEN_REQUESTS_SHARE = 1 / 16;
/** Of that share. */
const LITTLE = 1 / 32;
/** A query waits in a queue before it allocates; other requests begin at once. */
const BASE_BYTES = { query: 16 * 1024, other: 128 * 1024 };
/** As bytes, as text and parsed. */
const COPIES = 3;

export class OpenRequests {
  readonly #limitBytes: number;
  #bytes = 0;
  readonly #bytesByTenant = new Map<string, number>();

  constructor(memoryBytes = Infinity) {
    this.#limitBytes = memoryBytes * OPEN_REQUESTS_SHARE;
  }

  /** `sizeBytes`: of URL and body. Throws OpError "too-many-requests". Call the result once, when the response has closed. */
  enter(tenant: string, sizeBytes: number, isQuery: boolean): () => void {
    const bytes = BASE_BYTES[isQuery ? "query" : "other"] + COPIES * sizeBytes;
    const isLittle = (this.#bytesByTenant.get(tenant) ?? 0) + bytes <= LITTLE * this.#limitBytes;
    if (this.#bytes > 0 && this.#bytes + bytes > (isLittle ? 2 : 1) * this.#limitBytes) {
      const message =
        "too many outstanding requests for the memory of this process: retry, send fewer or shorter requests at a time, or give the process more memory";
      throw new OpError("too-many-requests", message, { tenant });
    }
    this.#add(tenant, bytes);
    return () => this.#add(tenant, -bytes);
  }

  #add(tenant: string, bytes: number): void {
    this.#bytes += bytes;
    const ownBytes = (this.#bytesByTenant.get(tenant) ?? 0) + bytes;
    if (ownBytes > 0) this.#bytesByTenant.set(tenant, ownBytes);
    else this.#bytesByTenant.delete(tenant);
  }
}
