/**
 * Calls between processes on the simulated network: they take time both ways, stall while the way is cut, and end in an
 * error if the other process is not there or dies. A frozen process answers when it goes on.
 */
import { must } from "../../src/base/assert.ts";
import { OpError } from "../../src/base/errors.ts";
import type { Instance } from "../../src/ring/instance.ts";
import type { ArrivalReader } from "../../src/rpc/calls/arrivals.ts";
import type { DeletionConfirmer } from "../../src/rpc/calls/deletions.ts";
import { epochMismatch } from "../../src/rpc/epoch.ts";
import { remoteError } from "../../src/rpc/http/peer-error.ts";
import type { IngesterClient } from "../../src/rpc/ingester.ts";
import type { RepairPeer } from "../../src/rpc/repair.ts";
import type { StoreGatewayClient } from "../../src/rpc/store-gateway.ts";
import type { SimNetwork } from "../testkit/sim-network.ts";
import type { ProcessClock, SimClock } from "./sim-clock.ts";

export interface Endpoint {
  readonly host: string;
  readonly clock: ProcessClock;
}

/** What listens on the RPC port of a process. */
export interface ServingEndpoint extends Endpoint {
  readonly ingester: (IngesterClient & ArrivalReader) | undefined;
  readonly gateway: StoreGatewayClient | undefined;
  readonly repair: RepairPeer | undefined;
  readonly confirmer: DeletionConfirmer | undefined;
  readonly epochMs: () => number | undefined;
  readonly ringDigest: () => string;
}

/** How often a stalled message tries again. */
const RETRY_MS = 100;
const TIMEOUT_MS = 30_000;

export class SimRpc {
  readonly #network: SimNetwork;
  readonly #clock: SimClock;
  readonly #endpoints = new Map<string, ServingEndpoint>();
  /** What resets each call that is under way at an endpoint. */
  readonly #open = new Map<Endpoint, Set<() => void>>();
  /** Milliseconds more for each way to and from a host. */
  readonly slowMs = new Map<string, number>();
  /** Runs at an ingester before it confirms deletions. */
  beforeConfirmation: ((ingester: Instance) => Promise<void> | void) | undefined;

  constructor(network: SimNetwork, clock: SimClock) {
    this.#network = network;
    this.#clock = clock;
  }

  /** `address`: host:port as the ring has it. */
  serve(address: string, endpoint: ServingEndpoint): void {
    this.#endpoints.set(address, endpoint);
  }

  /** `onRingDigest` gets what the header of each answer would say. */
  client(
    from: Endpoint,
    instance: Instance,
    onRingDigest: (digest: string) => void,
  ): IngesterClient {
    const call = <T>(
      work: (ingester: IngesterClient) => Promise<T>,
      signal?: AbortSignal,
    ): Promise<T> =>
      this.#call(from, instance, signal, async (endpoint) => {
        mustBeLifeOf(instance, endpoint);
        const digest = endpoint.ringDigest();
        const value = await work(must(endpoint.ingester, "what has a life is an ingester"));
        return () => {
          onRingDigest(digest);
          return value;
        };
      });
    return {
      pushFrame: (tenant, frame) => {
        const sent = frame.slice();
        return call((ingester) => ingester.pushFrame(tenant, sent), undefined);
      },
      labelStatistics: (tenant, request) =>
        call((ingester) => ingester.labelStatistics(tenant, request), request.signal),
      lastSamples: (tenant, frame, signal) =>
        call((ingester) => ingester.lastSamples(tenant, frame, signal), signal),
      lateSamples: (tenant, signal) =>
        call((ingester) => ingester.lateSamples(tenant, signal), signal),
      allUserStats: (signal) => call((ingester) => ingester.allUserStats(signal), signal),
      select: (tenant, request) =>
        call((ingester) => ingester.select(tenant, request), request.signal),
      labelNames: (tenant, request) =>
        call((ingester) => ingester.labelNames(tenant, request), request.signal),
      labelValues: (tenant, name, request) =>
        call((ingester) => ingester.labelValues(tenant, name, request), request.signal),
      series: (tenant, request) =>
        call((ingester) => ingester.series(tenant, request), request.signal),
    };
  }

  gateway(from: Endpoint, instance: Instance): StoreGatewayClient {
    const call = <T>(work: (gateway: StoreGatewayClient) => Promise<T>): Promise<T> =>
      this.#timed(from, instance, undefined, ({ gateway }) =>
        work(must(gateway, "addresses are not used twice")),
      );
    return {
      select: (tenant, request) => call((gateway) => gateway.select(tenant, request)),
      labelNames: (tenant, request) => call((gateway) => gateway.labelNames(tenant, request)),
      labelValues: (tenant, name, request) =>
        call((gateway) => gateway.labelValues(tenant, name, request)),
      series: (tenant, request) => call((gateway) => gateway.series(tenant, request)),
    };
  }

  repair(from: Endpoint, instance: Instance): RepairPeer {
    const call = <T>(work: (peer: RepairPeer) => Promise<T>, signal?: AbortSignal): Promise<T> =>
      this.#timed(from, instance, signal, async (endpoint) => {
        mustBeLifeOf(instance, endpoint);
        return await work(must(endpoint.repair, "all ingesters of a run repair, or none"));
      });
    return {
      plan: (request, signal) => call((peer) => peer.plan(request), signal),
      page: (tenant, request, signal) => call((peer) => peer.page(tenant, request), signal),
      exemplarPage: (tenant, request, signal) =>
        call((peer) => peer.exemplarPage(tenant, request), signal),
    };
  }

  arrivals(from: Endpoint, instance: Instance): ArrivalReader {
    return {
      arrivals: (tenant, request, signal) =>
        this.#timed(from, instance, signal, ({ ingester }) => ingester!.arrivals(tenant, request)),
    };
  }

  confirmer(from: Endpoint, instance: Instance): DeletionConfirmer {
    return {
      confirmDeletions: (tenant, ids, signal) =>
        this.#timed(from, instance, signal, async (endpoint) => {
          mustBeLifeOf(instance, endpoint);
          await this.beforeConfirmation?.(instance);
          return await endpoint.confirmer!.confirmDeletions(tenant, ids, signal);
        }),
    };
  }

  #timed<T>(
    from: Endpoint,
    instance: Instance,
    signal: AbortSignal | undefined,
    work: (endpoint: ServingEndpoint) => Promise<T>,
  ): Promise<T> {
    const timeout = new AbortController();
    const timer = from.clock.after(TIMEOUT_MS, () =>
      timeout.abort(new OpError("ingester-timeout", `no answer from ${instance.address}`)),
    );
    const ending = AbortSignal.any([timeout.signal, ...(signal === undefined ? [] : [signal])]);
    return this.#call(from, instance, ending, async (endpoint) => {
      const value = await work(endpoint);
      return () => value;
    }).finally(() => timer.cancel());
  }

  /** `work` runs at the other end; the function that it returns runs when the answer arrives. */
  #call<T>(
    from: Endpoint,
    { address }: Instance,
    signal: AbortSignal | undefined,
    work: (endpoint: ServingEndpoint) => Promise<() => T>,
  ): Promise<T> {
    const to = address.slice(0, address.lastIndexOf(":"));
    return new Promise((resolve, reject) => {
      const isOver = (): boolean => signal?.aborted === true || from.clock.isDead;
      signal?.addEventListener("abort", () => reject(signal.reason as Error), { once: true });
      const unreachable = (): void =>
        from.clock.run(() =>
          reject(new OpError("ingester-unreachable", `nobody answers at ${address}`)),
        );
      this.#travel(from.host, to, isOver, () => {
        const endpoint = this.#endpoints.get(address);
        if (endpoint === undefined || endpoint.clock.isDead) {
          return this.#travel(to, from.host, isOver, unreachable);
        }
        const reset = (): void => this.#travel(to, from.host, isOver, unreachable);
        const open = this.#openCalls(endpoint).add(reset);
        const answer = (settle: () => void): void => {
          if (!open.delete(reset)) return;
          this.#travel(to, from.host, isOver, () => from.clock.run(settle));
        };
        endpoint.clock.run(() => {
          work(endpoint).then(
            (arrive) => answer(() => resolve(arrive())),
            (error: Error) => answer(() => reject(error)),
          );
        });
      });
    });
  }

  /** The process at this end has died: its connections are reset. */
  died(endpoint: Endpoint): void {
    const open = this.#openCalls(endpoint);
    for (const reset of open) reset();
    open.clear();
  }

  #openCalls(endpoint: Endpoint): Set<() => void> {
    const open = this.#open.get(endpoint) ?? new Set();
    this.#open.set(endpoint, open);
    return open;
  }

  #travel(from: string, to: string, isOver: () => boolean, arrive: () => void): void {
    const slowMs = (this.slowMs.get(from) ?? 0) + (this.slowMs.get(to) ?? 0);
    const go = (delayMs: number): void => {
      this.#clock.after(delayMs, () => {
        if (isOver()) return;
        if (this.#network.isCut(from, to) || this.#network.isCut(to, from)) go(RETRY_MS);
        else arrive();
      });
    };
    go(this.#network.delayMs() + slowMs);
  }
}

function mustBeLifeOf(
  { id, address, registeredAtMs }: Instance,
  { epochMs }: ServingEndpoint,
): void {
  const refusal = epochMismatch(registeredAtMs, epochMs());
  if (refusal !== undefined) throw remoteError({ instanceId: id, address }, refusal);
}
