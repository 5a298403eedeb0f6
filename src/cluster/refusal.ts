/** Decides whether this member or its peer is the odd one when they refuse each other (docs/internals/decisions/0031-cluster-secret.md). */
import { addressText } from "../base/network.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { JoinOutcome } from "../gossip/join.ts";
import type { Member } from "../gossip/membership/member.ts";
import { namesText } from "../replication/state.ts";
import { addressesOf, isSynced, others, parseMeta } from "./members.ts";
import { canCallEachOther } from "./secrets.ts";

export interface Refusal {
  readonly cause: "secret" | "bucket";
  readonly text: string;
}

export interface OwnSide {
  /** From `tokenFingerprints`. */
  readonly tokens: string;
  /** True if the label is derived from a bucket that this member uses, so that another label means another bucket. */
  readonly isLabelOfBucket: boolean;
}

export class Refusals {
  readonly #gossip: Gossip;
  readonly #own: OwnSide;
  #wasAccepted = false;

  constructor(gossip: Gossip, own: OwnSide) {
    this.#gossip = gossip;
    this.#own = own;
  }

  /** A synced member's word counts. Without one, the larger side goes on, and both wait in a tie. */
  atStart(failures: JoinOutcome["failures"]): Refusal | undefined {
    const { accepting, refusing, refusers, refusal } = this.#sides(failures);
    if (refusing.some(({ meta }) => isSynced(meta))) return refusal;
    if (accepting.some(({ meta }) => isSynced(meta))) return undefined;
    return refusers > accepting.length ? refusal : undefined;
  }

  /** Only a member that has always been alone gives way, and only to two or more. Outsiders thus cannot stop a cluster. */
  whileRunning(failures: JoinOutcome["failures"]): Refusal | undefined {
    if (this.#wasAccepted) return undefined;
    const { accepting, refusers, refusal } = this.#sides(failures);
    this.#wasAccepted = accepting.length > 0;
    return !this.#wasAccepted && refusers >= 2 ? refusal : undefined;
  }

  #sides(failures: JoinOutcome["failures"]) {
    const { tokens, isLabelOfBucket } = this.#own;
    const refusedFor = (what: "key" | "label"): string[] =>
      failures.filter(({ refused }) => refused === what).map(({ target }) => target);
    const ofKey = refusedFor("key");
    const ownAddress = addressText(this.#gossip.address);
    // An entry at our address is that of an earlier process.
    const peers = others(this.#gossip).filter((one) => addressText(one) !== ownAddress);
    const refuses = (one: Member): boolean =>
      ofKey.includes(addressText(one)) || !canCallEachOther(tokens, parseMeta(one.meta)["tokens"]);
    const refusing = peers.filter(refuses);
    const ofSecret = [...new Set([...ofKey, ...addressesOf(refusing)])];
    const ofBucket = isLabelOfBucket ? refusedFor("label") : [];
    const refusal: Refusal =
      ofSecret.length > 0
        ? { cause: "secret", text: secretText(ofSecret) }
        : { cause: "bucket", text: bucketText(ofBucket) };
    const accepting = peers.filter((one) => !refuses(one));
    return { accepting, refusing, refusers: new Set([...ofSecret, ...ofBucket]).size, refusal };
  }
}

function secretText(addresses: readonly string[]): string {
  return `this member and the members at ${namesText(addresses.toSorted())} do not accept each other's secret. The first entry of each member's -cluster.secret must be among the entries of all others ("none" if they have no cluster.secret), and -memberlist.encryption-keys and -server.rpc-secret must agree if they are set`;
}

function bucketText(addresses: readonly string[]): string {
  return `this member does not share the bucket of the members at ${namesText(addresses.toSorted())}: their cluster label differs, which is derived from the bucket's location. Give all members the same blocks_storage (backend, endpoint, bucket and prefix, or directory), or the same -memberlist.cluster-label if they name one bucket in different ways`;
}
