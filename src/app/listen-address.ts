/** Where the HTTP port listens by default, and when a process must be told (docs/internals/decisions/0030-loopback-by-default.md). */
import { OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import { unlessMissing } from "../base/own-files.ts";
import { hasIngester } from "../cluster/ring-names.ts";
import { isClusterMember } from "../config/cluster-checks.ts";
import type { Config } from "../config/config.ts";
import { isWalInTsdb } from "../config/wal-place.ts";
import { isLoopback } from "../http/exposure.ts";
import { discardFile } from "../tsdb/data-remover.ts";
import { parseSegmentName } from "../tsdb/wal/format.ts";

/** An empty file in the directory of a WAL that was begun when loopback was the default. */
const MARK = "~loopback-default";
const ID = "~wal-id";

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

/** A member may have no disk that tells of an upgrade, and its senders are on other machines. */
export function memberAddressRefusal(
  config: Config,
  explicit: ReadonlySet<string>,
): OpError | undefined {
  if (!isLoopbackByDefault(config)) return undefined;
  const { bindAddr } = config.memberlist;
  const isLocal = bindAddr === "localhost" || isLoopback(bindAddr);
  if (isLocal || !isClusterMember(config, (yaml) => explicit.has(yaml))) return undefined;
  return refusal("this member of a cluster would take HTTP requests from its own machine only");
}

export function checkMemberListenAddress(config: Config, explicit: ReadonlySet<string>): void {
  const error = memberAddressRefusal(config, explicit);
  if (error !== undefined) throw error;
}

/** Throws if the default would cut off the senders of an earlier release. Changes nothing. */
export async function checkWalListenAddress(config: Config, files: FileSystem): Promise<void> {
  if (!isLoopbackByDefault(config)) return;
  const wal = await readWal(config, files);
  if (wal?.isBegun === true && !wal.isMarked) {
    const directory = isWalInTsdb(config) ? config.tsdb.dir : config.ingester.wal.dir;
    throw refusal(
      `${directory} was written by release 0.4.0 or earlier, which listened on all addresses. This release would listen on loopback only, and cut off senders on other machines`,
    );
  }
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
