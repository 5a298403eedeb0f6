/** Where the HTTP port listens by default, and when a process must be told (docs/internals/decisions/0030-loopback-by-default.md). */
import { OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import { unlessMissing } from "../base/own-files.ts";
import { hasIngester } from "../cluster/ring-names.ts";
import { isClusterMember } from "../config/cluster-checks.ts";
import type { Config } from "../config/config.ts";
import { isWalInTsdb } from "../config/wal-place.ts";
import { isLoopback } from "../http/exposure.ts";
import { isEarlierSource, SOURCE_FILE } from "../sidecar/source-id.ts";
import { discardFile } from "../tsdb/data-remover.ts";
import { parseSegmentName } from "../tsdb/wal/format.ts";

/** An empty file in the directory of a WAL that was begun when loopback was the default. */
const MARK = "~loopback-default";
const ID = "~wal-id";

const OWN_MACHINE_ONLY = "would take HTTP requests from its own machine only";
const EARLIER_RELEASE =
  "release 0.4.0 or earlier, which listened on all addresses. This release would listen on loopback only, and cut off senders on other machines";
const CHOICES =
  "To accept other machines without credentials, add the flag -server.http-listen-address=:: or, under server: in the configuration file, the line http_listen_address: '::' (0.0.0.0 would leave out IPv6). " +
  "For this machine only, add -server.http-listen-address=localhost or the line http_listen_address: localhost instead. " +
  "With -auth.credentials-file, neither is needed";

function isLoopbackByDefault({ server, auth }: Config): boolean {
  const verifiesClients = server.httpTls.clientAuthType === "RequireAndVerifyClientCert";
  return server.httpListenAddress === "auto" && auth.credentialsFile === "" && !verifiesClients;
}

/** As `HttpOptions.listenAddress`. */
export function httpListenAddress(config: Config): string {
  if (isLoopbackByDefault(config)) return "localhost";
  const address = config.server.httpListenAddress;
  return address === "auto" ? "" : address;
}

/** A member or a lone ruler may have no disk that tells of an upgrade, and its clients may be on other machines. */
export function memberAddressRefusal(
  config: Config,
  explicit: ReadonlySet<string>,
): OpError | undefined {
  if (!isLoopbackByDefault(config)) return undefined;
  if (!isClusterMember(config, (yaml) => explicit.has(yaml))) {
    const { target } = config;
    const isLoneRuler = target.length === 1 && target[0] === "ruler";
    return isLoneRuler ? refusal(`this ruler ${OWN_MACHINE_ONLY}`) : undefined;
  }
  const { bindAddr } = config.memberlist;
  const isLocal = bindAddr === "localhost" || isLoopback(bindAddr);
  return isLocal ? undefined : refusal(`this member of a cluster ${OWN_MACHINE_ONLY}`);
}

export function checkMemberListenAddress(config: Config, explicit: ReadonlySet<string>): void {
  const error = memberAddressRefusal(config, explicit);
  if (error !== undefined) throw error;
}

/** Throws if the default would cut off the senders of an earlier release. Changes nothing. */
export async function checkDiskListenAddress(config: Config, files: FileSystem): Promise<void> {
  const path = isLoopbackByDefault(config) ? await earlierPath(config, files) : undefined;
  if (path !== undefined) throw refusal(`${path} was written by ${EARLIER_RELEASE}`);
}

/** Returns a path of this process that release 0.4.0 or earlier has written, if there is one. */
async function earlierPath(config: Config, files: FileSystem): Promise<string | undefined> {
  const wal = await readWal(config, files);
  if (wal?.isBegun === true && !wal.isMarked)
    return isWalInTsdb(config) ? config.tsdb.dir : config.ingester.wal.dir;
  const file = `${config.sidecar.tsdbPath}/${SOURCE_FILE}`;
  const isEarlier = config.target.includes("sidecar") && (await isEarlierSource(file, files));
  return isEarlier ? file : undefined;
}

function refusal(cause: string): OpError {
  return new OpError("listen-address-needed", `${cause}. ${CHOICES}`);
}

/** Call before the WAL gets its ID, so that no crash leaves a new WAL without the mark. */
export async function markNewWal(config: Config, files: FileSystem): Promise<void> {
  const wal = await readWal(config, files);
  if (wal === undefined || wal.isBegun || wal.isMarked) return;
  await files.makeDirectory(config.ingester.wal.dir);
  await files.writeFileAtomic(markPath(config), new Uint8Array(0));
}

/** For a start that has failed. */
export async function unmarkUnusedWal(config: Config, files: FileSystem): Promise<void> {
  const wal = await readWal(config, files);
  if (wal?.isMarked === true && !wal.isBegun) await discardFile(files, markPath(config));
}

function markPath({ ingester }: Config): string {
  return `${ingester.wal.dir}/${MARK}`;
}

/** Undefined without an ingester. */
async function readWal(
  config: Config,
  files: FileSystem,
): Promise<Record<"isBegun" | "isMarked", boolean> | undefined> {
  if (!hasIngester(config)) return undefined;
  const namesIn = async (path: string) => (await unlessMissing(files.list(path))) ?? [];
  const names = await namesIn(config.ingester.wal.dir);
  // An earlier release kept this WAL outside of the volume, where only its ID outlasts the container.
  const hadWal = isWalInTsdb(config) && (await namesIn(config.tsdb.dir)).includes(ID);
  return {
    // The first segment comes with the first push, and releases before 0.3.0 write no ID.
    isBegun: hadWal || names.some((name) => name === ID || parseSegmentName(name) !== undefined),
    isMarked: names.includes(MARK),
  };
}
