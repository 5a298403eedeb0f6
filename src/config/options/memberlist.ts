/** Gossip: how the members of a cluster find each other and what they tell each other. */
import { bool, duration, int, list, secrets, size, text } from "../../base/options/option.ts";
import { address, port } from "./server.ts";

const AES_KEY_BYTES: readonly number[] = [16, 24, 32];

export const memberlistOptions = {
  nodeName: text({
    yaml: "memberlist.node_name",
    flag: "memberlist.nodename",
    default: "",
    matches: /^[^\s\p{C}]{0,200}$/u,
    say: "has spaces or more than 200 characters",
    basic: true,
    doc: "Name of this node in memberlist, unique in the cluster. Empty: the host name.",
  }),
  randomizeNodeName: bool({
    yaml: "memberlist.randomize_node_name",
    default: true,
    doc: "Add a random suffix to the name if `node_name` is empty, so that a node that returns at another address need not wait until its old entry is declared dead.",
  }),
  bindAddr: text({
    yaml: "memberlist.bind_addr",
    default: "0.0.0.0",
    ...address,
    acceptsListOfOne: true,
    basic: true,
    doc: "Address to listen on for gossip, UDP and TCP. `0.0.0.0` is all addresses.",
  }),
  bindPort: int({
    yaml: "memberlist.bind_port",
    default: 7946,
    ...port,
    basic: true,
    doc: "Port for gossip, UDP and TCP. 0 picks a free port, which is logged.",
  }),
  advertiseAddr: text({
    yaml: "memberlist.advertise_addr",
    default: "",
    ...address,
    doc: "Address advertised to other members. Empty: the bind address, or an address of `ingester.ring.instance_interface_names`.",
  }),
  advertisePort: int({
    yaml: "memberlist.advertise_port",
    default: 0,
    ...port,
    doc: "Port advertised to other members. 0: the bind port.",
  }),
  joinMembers: list({
    yaml: "memberlist.join_members",
    flag: "memberlist.join",
    default: [],
    basic: true,
    doc: "Seed members to join: host, host:port, `dns+host:port` (all addresses of the name), `dnssrv+service[:port]` or `dnssrvnoa+service[:port]` (all targets of its SRV records). A subset of the cluster is enough. The flag may be repeated.",
  }),
  clusterLabel: text({
    yaml: "memberlist.cluster_label",
    default: "",
    matches: /^[^\s\p{C}]{0,63}$/u,
    say: "has spaces or more than 63 characters",
    scope: "cluster",
    basic: true,
    doc: "Messages without this label are dropped, so that two clusters cannot merge by accident. Empty: `muninn-` and a short hash of the block storage location (backend, endpoint, bucket and prefix, or directory): members that share a bucket share the label.",
  }),
  clusterLabelVerificationDisabled: bool({
    yaml: "memberlist.cluster_label_verification_disabled",
    default: false,
    doc: "Also accept messages without a cluster label. Use it only while adding a label to a running cluster.",
  }),
  encryptionKeys: secrets({
    yaml: "memberlist.encryption_keys",
    default: [],
    scope: "cluster",
    check: aesKeyProblem,
    doc: "AES keys of 16, 24 or 32 bytes in base64. The first one encrypts the gossip, all of them decrypt it. To rotate a key, add the new one at the end everywhere, then put it first everywhere, then remove the old one. Empty: gossip is not encrypted.",
  }),
  gossipIntervalMs: duration({
    yaml: "memberlist.gossip_interval",
    default: "200ms",
    min: 1,
    scope: "cluster",
    doc: "How often changes are gossiped.",
  }),
  gossipNodes: int({
    yaml: "memberlist.gossip_nodes",
    default: 3,
    min: 1,
    scope: "cluster",
    doc: "Number of members to gossip to in each interval.",
  }),
  pullPushIntervalMs: duration({
    yaml: "memberlist.pull_push_interval",
    flag: "memberlist.pullpush-interval",
    default: "30s",
    min: 1,
    scope: "cluster",
    doc: "How often the full state is synchronised with one random member (push/pull).",
  }),
  retransmitFactor: int({
    yaml: "memberlist.retransmit_factor",
    default: 4,
    min: 1,
    scope: "cluster",
    doc: "Retransmit multiplier: a change is sent factor × log10(members + 1) times.",
  }),
  streamTimeoutMs: duration({
    yaml: "memberlist.stream_timeout",
    default: "10s",
    min: 1,
    doc: "Timeout for opening a TCP connection, and for each direction of an exchange over it.",
  }),
  compressionEnabled: bool({
    yaml: "memberlist.compression_enabled",
    default: true,
    doc: "Compress messages when that makes them smaller.",
  }),
  leaveTimeoutMs: duration({
    yaml: "memberlist.leave_timeout",
    default: "20s",
    doc: "Timeout for announcing that this node is leaving. Capped at 3s.",
  }),
  abortIfClusterJoinFails: bool({
    yaml: "memberlist.abort_if_cluster_join_fails",
    flag: "memberlist.abort-if-join-fails",
    default: false,
    doc: "Exit if none of `join_members` can be reached at startup. Otherwise joining is retried.",
  }),
  minJoinBackoffMs: duration({
    yaml: "memberlist.min_join_backoff",
    default: "1s",
    min: 1,
    doc: "Initial backoff between attempts to join.",
  }),
  maxJoinBackoffMs: duration({
    yaml: "memberlist.max_join_backoff",
    default: "1m",
    min: 1,
    doc: "Maximum backoff between attempts to join.",
  }),
  rejoinIntervalMs: duration({
    yaml: "memberlist.rejoin_interval",
    default: "1m",
    doc: "How often missing `join_members` are contacted again, to heal a network partition. 0 disables it. (Mimir's default is never.)",
  }),
  leftIngestersTimeoutMs: duration({
    yaml: "memberlist.left_ingesters_timeout",
    default: "24h",
    min: 1000,
    scope: "cluster",
    doc: "How long the tombstone of an instance that left a ring or was forgotten is retained. A member that was partitioned for longer may bring the instance back, as unhealthy. Keep it above the ingesters' local retention, or queries may miss samples after one has left. (Mimir's default is 5m.)",
  }),
  messageHistoryBufferBytes: size({
    yaml: "memberlist.message_history_buffer_bytes",
    default: "128KiB",
    max: 1 << 30,
    doc: "Memory for the message history shown on `/memberlist`. 0 disables it.",
  }),
};

function aesKeyProblem(text: string): string | undefined {
  const isBase64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/.test(text);
  if (!isBase64) return "is not base64: generate a key with `openssl rand -base64 32`";
  const { length } = Buffer.from(text, "base64");
  if (AES_KEY_BYTES.includes(length)) return undefined;
  return `has ${length} bytes, an AES key has 16, 24 or 32: generate one with \`openssl rand -base64 32\``;
}
