/** How this process gossips, and what it says about itself. */
import { createHash } from "node:crypto";
import { bucketPlace } from "../config/bucket-settings.ts";
import type { Config } from "../config/config.ts";
import { GOSSIP_DEFAULTS, type GossipOptions, META_BYTES_MAX } from "../gossip/options.ts";
import type { Context } from "./context.ts";
import type { FileDigests } from "./file-versions.ts";
import { interfaceChoice } from "./interfaces.ts";
import { hasIngester, instanceId } from "./ring-names.ts";
import { gossipKeys, tokenFingerprints } from "./secrets.ts";

export type MetaFlags = Partial<Record<"settled", "yes"> & FileDigests> & {
  /** The RPC address at which it lists its queries. */
  queries?: string;
};

export function gossipOptions(context: Context, label: string, startedAtMs: number): GossipOptions {
  const { config, machine } = context;
  const { memberlist } = config;
  const name = memberlist.nodeName === "" ? machine.hostName : memberlist.nodeName;
  const isRandom = memberlist.nodeName === "" && memberlist.randomizeNodeName;
  const suffix = isRandom ? `-${machine.random.uint32().toString(16).padStart(8, "0")}` : "";
  const interfaces = interfaceChoice(config, config.ring);
  // 0.0.0.0 stands for all addresses, but its socket has only those of IPv4.
  const needsIpv6 =
    memberlist.bindAddr === "0.0.0.0" &&
    (interfaces.prefersIpv6 || memberlist.advertiseAddr.includes(":"));
  return {
    ...GOSSIP_DEFAULTS,
    nodeName: name + suffix,
    meta: metaOf(context, startedAtMs, {}),
    clusterLabel: label,
    acceptUnlabelled: memberlist.clusterLabelVerificationDisabled,
    bind: { host: needsIpv6 ? "::" : memberlist.bindAddr, port: memberlist.bindPort },
    interfaces,
    advertise: { host: memberlist.advertiseAddr, port: memberlist.advertisePort },
    ...gossipKeys(config),
    compress: memberlist.compressionEnabled,
    streamTimeoutMs: memberlist.streamTimeoutMs,
    membership: {
      ...GOSSIP_DEFAULTS.membership,
      gossipIntervalMs: memberlist.gossipIntervalMs,
      gossipNodes: memberlist.gossipNodes,
      pushPullIntervalMs: memberlist.pullPushIntervalMs,
      retransmitMultiplier: memberlist.retransmitFactor,
      // A member with a fixed name that returns at a new address would count as dead for minutes, and stop rules.
      deadReclaimMs: 1,
    },
  };
}

/** This member's gossip metadata, for the status pages and for bootstrapping members. */
export function metaOf(context: Context, startedAtMs: number, flags: MetaFlags): Uint8Array {
  const { target, ring, memberlist } = context.config;
  const zone = ring.instanceAvailabilityZone;
  const ingester = ingesterId(context);
  const isRuler = target.some((name) => name === "all" || name === "ruler");
  const ruler = instanceId("ruler", context.config, context.machine.hostName);
  const texts = {
    // Others expect a ruler to record which metrics it reads.
    role: target.filter((name) => name !== "ruler" || context.config.ruler.enabled).join(","),
    ...(zone === "" ? {} : { zone }),
    ...(ingester === undefined ? {} : { ingester }),
    started_ms: String(startedAtMs),
    // A compactor of 0.5.0 writes no lossless copy beside a member without this.
    lossless: "yes",
    ...(context.config.server.rpcTls.certFile !== "" && { tls: "yes" }),
    // Members without this cannot encrypt RPC with the secret.
    psk: "yes",
    tokens: tokenFingerprints(context.config),
    ...(memberlist.clusterLabel === "" && {
      label: clusterLabel(context.config, context.explicit),
    }),
    ...(isRuler && ruler !== ingester ? { ruler } : {}),
    ...flags,
  };
  const encode = (all: object): Uint8Array => new TextEncoder().encode(JSON.stringify(all));
  const meta = encode(texts);
  // Names of several hundred bytes leave no room for these. The member's files are then not compared, or its queries not listed.
  if (meta.length <= META_BYTES_MAX) return meta;
  const fewer = { ...texts, auth: undefined, runtime: undefined };
  return encode(encode(fewer).length <= META_BYTES_MAX ? fewer : { ...fewer, queries: undefined });
}

/** Undefined if this process has no ingester. */
export function ingesterId({ config, machine }: Context): string | undefined {
  return hasIngester(config) ? instanceId("ingester", config, machine.hostName) : undefined;
}

/**
 * Members that share a bucket share the label. A default local directory is not a shared bucket.
 */
export function clusterLabel(
  { memberlist, storage }: Config,
  explicit: ReadonlySet<string>,
): string {
  if (memberlist.clusterLabel !== "") return memberlist.clusterLabel;
  const isShared = explicit.has("blocks_storage.filesystem.dir");
  const place = [storage.backend, ...bucketPlace(storage, isShared), storage.storagePrefix];
  const hash = createHash("sha256").update(JSON.stringify(place)).digest("hex").slice(0, 12);
  return `muninn-${hash}`;
}
