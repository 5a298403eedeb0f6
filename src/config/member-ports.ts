/** Before a member starts: its gossip and RPC ports have a secret, listen on loopback, or are left open on purpose. */
import { errorMessage } from "../base/errors.ts";
import type { Option } from "../base/options/option.ts";
import { bad, good, type Parsed } from "../base/options/parsed.ts";
import { isClusterMember } from "./cluster-checks.ts";
import { unexpandedProblem } from "./expand-env.ts";
import { clusterOptions, secretProblem } from "./options/cluster.ts";
import type { Config } from "./schema.ts";

/** A member advertises a fingerprint of each, and gossip metadata is small. */
const ENTRIES_MAX = 4;

/**
 * Returns the configuration to run with: `cluster.secret` has the entries of the file, and a member without a secret that advertises
 * loopback listens there.
 */
export async function protectMemberPorts(
  config: Config,
  explicit: ReadonlySet<string>,
  readFile: (path: string) => Promise<string>,
): Promise<Parsed<Config>> {
  const entries = await secretEntries(config.cluster, readFile);
  if ("problem" in entries) return entries;
  const secret = entries.value;
  if (secret.length > ENTRIES_MAX) {
    return bad(`cluster.secret: has ${secret.length} entries; at most ${ENTRIES_MAX} are allowed`);
  }
  if (secret.length > 0) return good({ ...config, cluster: { ...config.cluster, secret } });
  if (!isClusterMember(config, (yaml) => explicit.has(yaml))) return good(config);
  if (openPorts(config).length === 0) return good(config);
  const confined = onLoopbackIfAdvertised(config, explicit);
  const open = openPorts(confined);
  return open.length === 0 ? good(confined) : bad(missingSecretText(open));
}

async function secretEntries(
  { secret, secretFile }: Config["cluster"],
  readFile: (path: string) => Promise<string>,
): Promise<Parsed<readonly string[]>> {
  if (secretFile === "") return good(secret);
  if (secret.length > 0)
    return bad("cluster.secret and cluster.secret_file are both set; keep one");
  let text: string;
  try {
    text = await readFile(secretFile);
  } catch (error) {
    return bad(`cluster.secret_file: cannot read ${secretFile}: ${errorMessage(error)}`);
  }
  const entries: string[] = [];
  for (const [index, line] of text.split(/\r\n?|\n/).entries()) {
    if (line.trim().startsWith("#")) continue;
    // Commas separate entries here too, so that the same text gives the same secret as in the option.
    for (const entry of line.split(",").map((one) => one.trim())) {
      if (entry === "") continue;
      const problem =
        unexpandedProblem(entry, clusterOptions.secret as Option) ?? secretProblem(entry);
      if (problem !== undefined) {
        return bad(`${secretFile}:${index + 1}: cluster.secret_file: the entry ${problem}`);
      }
      entries.push(entry);
    }
  }
  if (entries.length > 0) return good(entries);
  return bad(`cluster.secret_file: ${secretFile} has no entry (a line with # is a comment)`);
}

/** The ports that other machines can use if there is no `cluster.secret`. */
function openPorts({ server, memberlist }: Config): string[] {
  const isGossipSafe = isLoopbackHost(memberlist.bindAddr) || memberlist.encryptionKeys.length > 0;
  const isRpcSafe =
    isLoopbackHost(server.rpcListenAddress) ||
    server.rpcSecret !== "" ||
    server.rpcTls.clientCaFile !== "";
  return [
    ...(isGossipSafe ? [] : [`gossip port (${memberlist.bindPort})`]),
    ...(isRpcSafe ? [] : [`RPC port (${server.rpcListenPort})`]),
  ];
}

/** If every address that is set for the others to use is a loopback address, the cluster is on one machine. */
function onLoopbackIfAdvertised(config: Config, explicit: ReadonlySet<string>): Config {
  const { server, memberlist } = config;
  const rings = [
    config.ring,
    config.distributorRing,
    config.querierRing,
    config.storeGatewayRing,
    config.compactorRing,
    config.rulerRing,
    config.sidecarRing,
  ];
  const specific = (hosts: readonly string[]): string[] =>
    hosts.filter((host) => !["", "0.0.0.0", "::"].includes(host));
  const ofGossip = specific([memberlist.advertiseAddr, memberlist.bindAddr]);
  const ofRpc = specific([...rings.map((ring) => ring.instanceAddr), server.rpcListenAddress]);
  const all = [...ofGossip, ...ofRpc];
  const [first] = all;
  if (first === undefined || !all.every(isLoopbackHost)) return config;
  return {
    ...config,
    memberlist: explicit.has("memberlist.bind_addr")
      ? memberlist
      : { ...memberlist, bindAddr: first },
    server: explicit.has("server.rpc_listen_address")
      ? server
      : { ...server, rpcListenAddress: ofRpc[0] ?? first },
  };
}

function isLoopbackHost(host: string): boolean {
  return /^(?:localhost|[0:]+:0*1|(?:::ffff:)?127(?:\.\d+){3})$/i.test(host);
}

function missingSecretText(ports: readonly string[]): string {
  return [
    `cluster.secret: is not set, so any machine that reaches this member's ${ports.join(" or ")} could read and write every tenant's data. Add one of these:`,
    "  -cluster.secret=SECRET            for a new cluster: the same on all members, from `openssl rand -base64 32`",
    "  -cluster.secret=none              to join members that have no cluster.secret, as in an upgrade; docs/operate/security.md says how to turn it on without an outage",
    "  -memberlist.bind-addr=127.0.0.1   if all members run on this machine",
    "In the configuration file, that is `cluster: {secret: SECRET}` or `cluster: {secret: none}`.",
  ].join("\n");
}
