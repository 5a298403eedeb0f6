import type { InstanceLimitName } from "./messages.ts";
import type { InstanceLimits } from "./options.ts";

/** What a body may hold before the budget of bodies counts it. */
const UNBUDGETED_BYTES = 192 * 1024;
/** Of a request's socket and objects. */
const REQUEST_BYTES = 16 * 1024;
/** Of the process's memory, for those two of all pushes. */
const UNBUDGETED_SHARE = 1 / 8;
/** A tenant that holds less than this of a limit may pass it by GUEST_ROOM, so that another's slow uploads do not lock it out. */
const GUEST_SHARE = 1 / 64;
const GUEST_ROOM = 1 / 8;

interface Held {
  requests: number;
  bytes: number;
  unbudgetedBytes: number;
}

export interface Exceeded {
  readonly name: InstanceLimitName | "memory";
  readonly limit: number;
}

/** Counts the pushes under way, and tells when the process has enough of them. */
export class Inflight {
  readonly #all: Held = { requests: 0, bytes: 0, unbudgetedBytes: 0 };
  readonly #byTenant = new Map<string, Held>();
  readonly #unbudgetedBytesMax: number;

  constructor(memoryBytes = Infinity) {
    this.#unbudgetedBytesMax = Math.floor(memoryBytes * UNBUDGETED_SHARE);
  }

  get requests(): number {
    return this.#all.requests;
  }

  get bytes(): number {
    return this.#all.bytes;
  }

  /** The limit that one more push would break, if any. */
  exceeded(tenant: string, limits: InstanceLimits, samplesPerSecond: number): Exceeded | undefined {
    const {
      maxIngestionRate,
      maxInflightPushRequests: maxRequests,
      maxInflightPushRequestsBytes: maxBytes,
    } = limits;
    if (this.#isFull(tenant, "requests", maxRequests)) {
      return { name: "max_inflight_push_requests", limit: maxRequests };
    }
    if (maxIngestionRate > 0 && samplesPerSecond >= maxIngestionRate) {
      return { name: "max_ingestion_rate", limit: maxIngestionRate };
    }
    // As in Mimir the push that passes the limit is still taken: a limit below one request would refuse all.
    if (this.#isFull(tenant, "bytes", maxBytes)) {
      return { name: "max_inflight_push_requests_bytes", limit: maxBytes };
    }
    if (this.#isFull(tenant, "unbudgetedBytes", this.#unbudgetedBytesMax)) {
      return { name: "memory", limit: this.#unbudgetedBytesMax };
    }
    return undefined;
  }

  #isFull(tenant: string, measure: keyof Held, limit: number): boolean {
    const used = this.#all[measure];
    if (limit === 0 || used < limit) return false;
    const isGuest = (this.#byTenant.get(tenant)?.[measure] ?? 0) < limit * GUEST_SHARE;
    return !isGuest || used >= Math.floor(limit * (1 + GUEST_ROOM));
  }

  /** `sizeBytes` 0: not known yet. */
  enter(tenant: string, sizeBytes: number): Admission {
    const own = this.#byTenant.get(tenant) ?? { requests: 0, bytes: 0, unbudgetedBytes: 0 };
    this.#byTenant.set(tenant, own);
    const count = (sign: number, bytes: number): void => {
      add(this.#all, sign, bytes);
      add(own, sign, bytes);
    };
    count(1, sizeBytes);
    let counted = sizeBytes;
    let released = false;
    return {
      resize: (actualBytes) => {
        if (released) return;
        count(-1, counted);
        count(1, actualBytes);
        counted = actualBytes;
      },
      release: () => {
        if (released) return;
        released = true;
        count(-1, counted);
        if (own.requests === 0) this.#byTenant.delete(tenant);
      },
    };
  }
}

function add(held: Held, sign: number, bytes: number): void {
  held.requests += sign;
  held.bytes += sign * bytes;
  held.unbudgetedBytes += sign * (REQUEST_BYTES + Math.min(bytes || Infinity, UNBUDGETED_BYTES));
}

/** A push that is counted as under way. */
export interface Admission {
  /** The body has this size after all (it came without a Content-Length). */
  resize(actualBytes: number): void;
  /** The push is over; more calls do nothing. */
  release(): void;
}
