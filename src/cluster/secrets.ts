/** The gossip keys, RPC keys and RPC tokens that follow from `cluster.secret` (docs/internals/decisions/0031-cluster-secret.md). */
import { hkdfSync } from "node:crypto";
import type { Config } from "../config/config.ts";
import { NO_SECRET } from "../config/options/cluster.ts";
import { Keyring } from "../gossip/codec/keyring.ts";
import type { GossipOptions } from "../gossip/options.ts";

function entriesOf({ cluster }: Config): readonly string[] {
  return cluster.secret.length === 0 ? [NO_SECRET] : cluster.secret;
}

/** The results for two purposes are independent, so a token that was seen in clear text gives no key. */
function derive(secret: string, purpose: string, sizeBytes: number): Buffer {
  return Buffer.from(hkdfSync("sha256", secret.normalize(), "muninn", purpose, sizeBytes));
}

export function gossipKeys(
  config: Config,
): Pick<GossipOptions, "keyring" | "verifyIncoming" | "verifyOutgoing"> {
  const own = config.memberlist.encryptionKeys.map((key) => Buffer.from(key, "base64"));
  const keys = entriesOf(config).flatMap((entry): (Buffer | "plain")[] => {
    if (entry !== NO_SECRET) return [derive(entry, "gossip key", 32)];
    return own.length > 0 ? own : ["plain"];
  });
  const [primary, ...others] = keys.filter((key) => key !== "plain");
  return {
    keyring: primary && new Keyring(primary, others),
    verifyIncoming: !keys.includes("plain"),
    verifyOutgoing: keys[0] !== "plain",
  };
}

/** The first is sent and all are accepted. "" sends nothing, and accepts every caller. */
export function rpcTokens(config: Config): readonly string[] {
  return entriesOf(config).map((entry) =>
    entry === NO_SECRET ? config.server.rpcSecret : derive(entry, "rpc token", 32).toString("hex"),
  );
}

/** The pre-shared keys of TLS: the one that this member calls with, and all that it accepts. */
export function rpcKeys(config: Config): {
  readonly own: Uint8Array | undefined;
  readonly accepted: readonly Uint8Array[];
} {
  const { rpcSecret } = config.server;
  // Release 0.5.0 sent `rpc_secret` itself in clear text, but never a gossip key.
  const gossip = config.memberlist.encryptionKeys.map((key) =>
    Buffer.from(key, "base64").toString("hex"),
  );
  const ofNone = (gossip.length > 0 ? gossip : [""]).map((key) => `${key},${rpcSecret}`);
  const keys = entriesOf(config).map((entry) =>
    (entry !== NO_SECRET ? [entry] : rpcSecret === "" ? [] : ofNone).map((secret) =>
      derive(secret, "rpc key", 32),
    ),
  );
  return { own: keys[0]?.[0], accepted: keys.flat() };
}

/** For gossip metadata: 24 bits of each RPC token, so that a mismatch shows before the first call. */
export function tokenFingerprints(config: Config): string {
  return rpcTokens(config)
    .map((token) => (token === "" ? NO_SECRET : derive(token, "fingerprint", 3).toString("hex")))
    .join();
}

/** Compares the fingerprints of two members. A peer that advertises none gets the benefit of the doubt. */
export function canCallEachOther(own: string, peer: string | undefined): boolean {
  const accepts = (server: string, caller: string): boolean =>
    server.split(",").some((one) => one === caller.split(",")[0]);
  return peer === undefined || (accepts(own, peer) && accepts(peer, own));
}
