/**
 * Decodes large bodies in time slices. Each gets a kernel of its own, because the shared one holds one request at a time. That kernel
 * remembers no series, so every row comes with its labels, and nothing else uses it, so the rows stay valid while they are stored.
 */
import { QueryGate } from "../base/query-gate.ts";
import type { TimeSlicer } from "../base/time-slicer.ts";
import type { RequestBudget } from "../base/work.ts";
import { type IntakeAnswer, IntakeKernel, type IntakeLimits } from "../kernel/host/intake.ts";
import type { IntakeFormat } from "../kernel/host/intake-layout.ts";
import { wholeBytesMax } from "../write/pieces.ts";
import type { DistributorOptions } from "./options.ts";
import { AllowanceExceeded } from "./push-memory.ts";

/** Those that wait are bounded by the limits on in-flight pushes. */
const CONCURRENT_MAX = 2;
/** What splitting a push into pieces takes. */
const SAMPLE_BYTES = 13;
/** For a kernel's own tables. */
const KERNEL_BYTES = 3 * 2 ** 20;
const NEVER = new AbortController().signal;

interface LargeBody {
  readonly tenant: string;
  readonly body: Uint8Array;
  readonly seed: number;
  readonly memoryBytes: number;
}

export class LargeBodies {
  /** A body is large beyond this, decompressed or with its symbols resolved. */
  readonly quickBytesMax: number;
  readonly #slicer: TimeSlicer;
  readonly #gate = new QueryGate({
    concurrentMax: CONCURRENT_MAX,
    guestPlaces: 1,
    waitingPerTenantMax: Infinity,
    waitingMax: Infinity,
  });

  constructor(options: DistributorOptions, slicer: TimeSlicer, quickBytesMax: number) {
    this.quickBytesMax = Math.min(wholeBytesMax(options), quickBytesMax);
    this.#slicer = slicer;
  }

  includes(body: Uint8Array, format: IntakeFormat): boolean {
    return Math.max(body.length, decodedBytesOf(body, format)) > this.quickBytesMax;
  }

  /** The memory that an ordinary body of this size takes. */
  expectedBytes(body: Uint8Array, format: IntakeFormat): number {
    const decodedBytes = decodedBytesOf(body, format);
    // Of a quick one only the rows stay.
    if (!this.includes(body, format)) return Math.ceil(decodedBytes / 2);
    return KERNEL_BYTES + body.length + (format === "2.0" ? 8 : 4) * decodedBytes;
  }

  /** Throws AllowanceExceeded before `use`. */
  async decode<Result>(
    { tenant, body, seed, memoryBytes }: LargeBody,
    limits: IntakeLimits,
    use: (answer: IntakeAnswer, budget: RequestBudget) => Promise<Result>,
  ): Promise<Result> {
    if (memoryBytes < KERNEL_BYTES) throw new AllowanceExceeded();
    const leave = await this.#gate.enter(tenant, NEVER);
    try {
      const kernel = new IntakeKernel({
        knownSeriesMax: 0,
        bytesMax: Math.min(memoryBytes, 2 ** 32),
        hashSeedLow: seed,
        hashSeedHigh: ~seed,
      });
      const budget = this.#slicer.budgetFor(tenant, undefined);
      const answer = await budget.run(kernel.decodeInSteps(tenant, body, limits));
      const samples = answer.kind === "rows" ? answer.values.length : 0;
      if (answer.kind === "out-of-memory" || SAMPLE_BYTES * samples > kernel.freeBytes) {
        throw new AllowanceExceeded();
      }
      return await use(answer, budget);
    } finally {
      leave();
    }
  }
}

/** A snappy block begins with its decoded length, as a varint. */
export function decodedBytesOf(body: Uint8Array, format: IntakeFormat): number {
  if (format === "1.0-uncompressed") return body.length;
  let length = 0;
  for (let i = 0; i < 5; i++) {
    const byte = body[i] ?? 0;
    length += (byte & 127) * 2 ** (7 * i);
    if (byte < 128) break;
  }
  return length;
}
