/**
 * A querier learns of a new ingester from the ingesters that it reads (ring-digest.ts). So a new one takes no writes until every
 * read quorum of the old ring includes one that knows it. Otherwise a querier across a partition would omit its samples silently.
 */
import type { Clock, Timer } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Instance } from "../ring/instance.ts";
import type { Member, RingView } from "../ring/ring-view.ts";
import { namesText, stateOf } from "./state.ts";

const RETRY_MS = 1000;
/** Each exchange holds the cluster's state in memory. */
const EXCHANGES_MAX = 8;

/** Queriers may not know it by any name. */
export function isUnadmitted(instance: Instance): boolean {
  return stateOf(instance).admission === "new";
}

/** The ingesters that have not acknowledged `own`, if they are too many; else none. */
export function awaitedBy(
  view: RingView,
  own: Instance,
  hasAcknowledged: (member: Member) => boolean,
): Member[] {
  const holders = view.members.filter(({ instance }) => instance.hasData && instance.id !== own.id);
  // Queriers that know a renamed ingester by its old name count that one as missing.
  const old = [...holders, { instance: own }].filter(({ instance }) => !isUnadmitted(instance));
  // No query succeeds on so small a ring (completeness.ts), but its members may know of others that we do not.
  if (old.length < view.minSuccess) {
    return holders.filter((member) => !isUnadmitted(member.instance) && !hasAcknowledged(member));
  }
  // A tenant's shard may be any RF of the writable ones, and must have minSuccess that know.
  const writable = view.countUnits(old.filter(({ instance }) => !instance.readOnly));
  const spare = Math.min(view.options.replicationFactor, writable) - view.minSuccess;
  const unaware = holders.filter((member) => !hasAcknowledged(member));
  // An unresponsive predecessor may be running across a partition, on the original of this disk, and answer queries there.
  const mayHaveOriginal = own.serving && stateOf(own).admission === "successor";
  return view.countUnits(mayHaveOriginal ? [...unaware, { instance: own }] : unaware) <= spare
    ? []
    : unaware;
}

/** For the log, /ready and the ring page; undefined if the instance is not waiting. */
export function admissionText(instance: Pick<Instance, "id" | "metadata">): string | undefined {
  const { awaited } = stateOf(instance);
  return awaited && waitingText(instance.id, awaited);
}

function waitingText(id: string, awaited: string): string {
  return `${id} takes no writes until more ingesters have acknowledged it: waiting for ${awaited}. If they are permanently gone, forget them on /ingester/ring`;
}

export interface AdmissionDependencies {
  readonly ring: { readonly view: RingView };
  /** Exchanges the ring with that ingester; false if it cannot be reached. Never rejects. */
  readonly exchangeWith: (id: string) => Promise<boolean>;
  readonly onAnswer: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Collects the acknowledgements for one instance. */
export class Admission {
  readonly #deps: AdmissionDependencies;
  readonly #acknowledged = new Set<string>();
  readonly #asking = new Set<string>();
  readonly #failed = new Set<string>();
  #timer: Timer | undefined;
  #logged: string | undefined;
  #isStopped = false;

  constructor(deps: AdmissionDependencies) {
    this.#deps = deps;
  }

  /** Those that it would wait for in vain. Until there are none, it does not make queries depend on it. */
  dead(own: Instance): Member[] {
    return awaitedBy(this.#deps.ring.view, own, isRunning);
  }

  awaited(own: Instance): Member[] {
    return awaitedBy(this.#deps.ring.view, own, ({ instance }) =>
      this.#acknowledged.has(instance.id),
    );
  }

  /** Asks the others, once `own` is published as one that may have data. Returns the ingesters that hold it up, as text. */
  pursue(own: Instance): string | undefined {
    const awaited = own.serving ? this.awaited(own) : this.dead(own);
    const ids = awaited.map(({ instance }) => instance.id);
    if (own.serving) this.#ask(awaited);
    const isStuck = awaited.some(
      (member) => !isRunning(member) || this.#failed.has(member.instance.id),
    );
    const text = isStuck ? namesText(ids) : undefined;
    if (text !== undefined && text !== this.#logged) {
      this.#deps.logger.warn({ instance: own.id }, waitingText(own.id, text));
    }
    this.#logged = text;
    return text;
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #ask(awaited: readonly Member[]): void {
    const { exchangeWith, onAnswer, clock } = this.#deps;
    const ids = awaited
      // A dead one holds its slot until the timeout.
      .toSorted((left, right) => Number(isRunning(right)) - Number(isRunning(left)))
      .map(({ instance }) => instance.id)
      .filter((id) => !this.#asking.has(id) && !(this.#timer && this.#failed.has(id)));
    for (const id of ids) this.#asking.add(id);
    void mapConcurrently(ids, EXCHANGES_MAX, async (id) => {
      const isReached = !this.#isStopped && (await exchangeWith(id));
      if (this.#isStopped) return;
      this.#asking.delete(id);
      (isReached ? this.#acknowledged : this.#failed).add(id);
      if (!isReached) {
        this.#timer ??= clock.after(RETRY_MS, () => {
          this.#timer = undefined;
          onAnswer();
        });
      }
      onAnswer();
    });
  }
}

function isRunning({ instance, isAlive }: Member): boolean {
  return isAlive && (instance.state !== "LEAVING" || instance.serving);
}
