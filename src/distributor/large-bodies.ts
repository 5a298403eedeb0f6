/**
 * Decodes large bodies in time slices. Each gets a kernel of its own, because the shared one holds one request at a time. That kernel
 * remembers no series, so every row comes with its labels, and nothing else uses it, so the rows stay valid while they are stored.
 */
import { QueryGate } from "../base/query-gate.ts";
import type { Turns } from "../base/turns.ts";
import type { Share } from "../base/work.ts";
import { type IntakeAnswer, IntakeKernel, type IntakeLimits } from "../kernel/host/intake.ts";
import type { IntakeFormat } from "../kernel/host/intake-layout.ts";
import { wholeBytesMax } from "../write/pieces.ts";
import type { DistributorOptions } from "./options.ts";

/** Each takes several times its decoded size. Those that wait are bounded by the limits on in-flight pushes. */
const CONCURRENT_MAX = 2;
const NEVER = new AbortController().signal;

export class LargeBodies {
  readonly #bytesMax: number;
  readonly #turns: Turns;
  readonly #gate = new QueryGate({
    concurrentMax: CONCURRENT_MAX,
    guestPlaces: 1,
    waitingPerTenantMax: Infinity,
    waitingMax: Infinity,
  });

  constructor(options: DistributorOptions, turns: Turns) {
    this.#bytesMax = wholeBytesMax(options);
    this.#turns = turns;
  }

  includes(body: Uint8Array, format: IntakeFormat): boolean {
    if (body.length > this.#bytesMax) return true;
    return format !== "1.0-uncompressed" && declaredBytes(body) > this.#bytesMax;
  }

  async decode<Result>(
    {
      tenant,
      body,
      seed,
    }: { readonly tenant: string; readonly body: Uint8Array; readonly seed: number },
    limits: IntakeLimits,
    use: (answer: IntakeAnswer, share: Share) => Promise<Result>,
  ): Promise<Result> {
    const leave = await this.#gate.enter(tenant, NEVER);
    try {
      const kernel = new IntakeKernel({
        knownSeriesMax: 0,
        hashSeedLow: seed,
        hashSeedHigh: ~seed,
      });
      const share = this.#turns.shareOf(tenant, undefined);
      return await use(await share.run(kernel.decodeInSteps(tenant, body, limits)), share);
    } finally {
      leave();
    }
  }
}

/** A snappy block begins with its decoded length, as a varint. */
export function declaredBytes(body: Uint8Array): number {
  let length = 0;
  for (let i = 0; i < 5; i++) {
    const byte = body[i] ?? 0;
    length += (byte & 127) * 2 ** (7 * i);
    if (byte < 128) break;
  }
  return length;
}
