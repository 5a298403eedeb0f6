/** `muninn tool config check`: what a server would make of its flags and files. It changes nothing. */

import { checkDiskListenAddress, memberAddressRefusal } from "../../../app/listen-address.ts";
import { pushAll } from "../../../base/arrays.ts";
import { errorMessage, OpError } from "../../../base/errors.ts";
import { decodeText, NAMED_FILE_BYTES_MAX } from "../../../base/file-text.ts";
import { ruleBucketOptions, type Storage } from "../../../bucket/open-bucket.ts";
import type { Classified } from "../../../config/classify.ts";
import type { Config } from "../../../config/config.ts";
import { type Loaded, loadConfig } from "../../../config/load.ts";
import { protectMemberPorts } from "../../../config/member-ports.ts";
import { type NamedText, readRuntimeFiles, runtimeDefaults } from "../../../config/runtime-file.ts";
import { parseCredentials } from "../../../http/auth/credentials-file.ts";
import { checkPems } from "../../../http/tls.ts";
import { linksIn, realPath } from "../../../sys/real-path.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";

export const CONFIG_HELP: string = `Usage: muninn tool config check [FILE] [flags of the server]

Validates a configuration, its runtime files, credentials and certificates without starting anything, and prints each setting
as honoured, not applicable or refused. FILE is short for -config.file=FILE.

  muninn tool config check mimir.yaml -target=ingester -config.expand-env
  muninn tool config check -runtime-config.file=overrides.yaml

The files that FILE names must be on this machine. To check on another, override their paths with flags, such as
-runtime-config.file=COPY, or -runtime-config.file= for none. Buckets, caches and other members are not contacted.

Exit status: 0 valid; 1 not valid; 2 wrong usage.`;

interface Findings {
  readonly classified: Classified[];
  readonly warnings: string[];
  readonly errors: string[];
}

export async function configTool(
  [verb = "", ...words]: readonly string[],
  machine: CommandMachine,
): Promise<ExitCode> {
  if (verb !== "check") throw new CommandError(`unknown command "${verb}"\n\n${CONFIG_HELP}`);
  const [first, ...flags] = words;
  if (first === undefined) throw new CommandError(`nothing to check\n\n${CONFIG_HELP}`);
  const argv = first.startsWith("-") ? words : [`-config.file=${first}`, ...flags];
  const readFile = async (path: string): Promise<string> =>
    decodeText(await machine.fileSystem.readFile(path, NAMED_FILE_BYTES_MAX));
  const loaded = await loadConfig({
    argv,
    readFile,
    env: machine.env,
    realPath,
    linksIn,
    disk: machine.fileSystem,
  });
  const isLoaded = "config" in loaded;
  if (isLoaded && loaded.command.kind !== "run") {
    throw new CommandError(`-version, -help-all and -print.config check nothing\n\n${CONFIG_HELP}`);
  }
  const findings: Findings = {
    classified: [...loaded.classified],
    warnings: isLoaded ? [...loaded.warnings] : [],
    errors: isLoaded ? [] : [...loaded.errors],
  };
  const config = isLoaded ? loaded.config : loaded.partial;
  const read: ReadNamed = (flag, paths) => readNamedFiles(flag, paths, readFile, findings);
  await checkRuntimeFiles(config, read, findings);
  await checkCredentials(config, read, findings);
  if (isLoaded) await checkCertificates(config, read, findings);
  if (isLoaded) await checkMemberPorts(loaded, read, findings);
  if (isLoaded) await checkDataDirectory(config, machine, findings);
  for (const line of report(findings)) machine.out(line);
  return findings.errors.length === 0 ? EXIT.ok : EXIT.refused;
}

type ReadNamed = (flag: string, paths: readonly string[]) => Promise<NamedText[]>;

async function readNamedFiles(
  flag: string,
  paths: readonly string[],
  readFile: (path: string) => Promise<string>,
  findings: Findings,
): Promise<NamedText[]> {
  const texts: NamedText[] = [];
  for (const path of paths) {
    try {
      texts.push({ path, text: await readFile(path) });
    } catch (error) {
      findings.errors.push(`${flag}: ${path}: ${errorMessage(error)}`);
    }
  }
  return texts;
}

async function checkCredentials(
  { auth }: Config,
  read: ReadNamed,
  findings: Findings,
): Promise<void> {
  if (auth.credentialsFile === "") return;
  for (const { path, text } of await read("-auth.credentials-file", [auth.credentialsFile])) {
    try {
      parseCredentials(text);
    } catch (error) {
      findings.errors.push(`${path}: ${errorMessage(error)}`);
    }
  }
}

async function checkCertificates(
  config: Config,
  read: ReadNamed,
  findings: Findings,
): Promise<void> {
  const { httpTls, rpcTls } = config.server;
  const client = config.ingesterClient;
  const ofClient = [client.tlsCertFile, client.tlsKeyFile, client.tlsCaFile];
  const ofServer = ({ certFile, keyFile, clientCaFile }: typeof rpcTls): string[] =>
    certFile === "" ? [] : [certFile, keyFile, clientCaFile];
  for (const [setting, paths] of [
    ["server.http_tls_config", ofServer(httpTls)],
    ["server.rpc_tls_config", ofServer(rpcTls)],
    ["ingester_client", client.tlsEnabled ? ofClient : []],
    ...clientsOf(config).map(
      ([setting, tls]) => [setting, [tls.tlsCertPath, tls.tlsKeyPath, tls.tlsCaPath]] as const,
    ),
  ] as const) {
    const given = paths.filter((path) => path !== "");
    const files = await read(setting, given);
    if (files.length < given.length) continue;
    const [cert, key, ca] = paths.map((path) => files.find((one) => one.path === path)?.text);
    try {
      checkPems({ cert, key, ca });
    } catch (error) {
      findings.errors.push(`${setting}: ${errorMessage(error)}`);
    }
  }
}

type Client = readonly [
  setting: string,
  Record<"tlsCertPath" | "tlsKeyPath" | "tlsCaPath", string>,
];

/** Roles often share a configuration, but only those that use a client have its files. */
function clientsOf(config: Config): Client[] {
  const runs = (...roles: Config["target"]): boolean =>
    config.target.some((one) => one === "all" || roles.includes(one));
  const clients: Client[] = [];
  const addBucket = (storage: Storage): void => {
    const { backend, section = "blocks_storage" } = storage;
    if (backend !== "filesystem")
      clients.push([`${section}.${backend}.http`, storage[backend].http]);
  };
  const addCache = (setting: string, cache: Config["storeGateway"]["indexCache"]): void => {
    const { backend } = cache;
    if ((backend === "redis" || backend === "memcached") && cache[backend].tlsEnabled)
      clients.push([`${setting}.${backend}`, cache[backend]]);
  };
  if (runs("ingester", "querier", "store-gateway", "compactor", "ruler", "sidecar"))
    addBucket(config.storage);
  if (runs("query-frontend")) addCache("frontend.results_cache", config.queryFrontend.resultsCache);
  if (runs("store-gateway")) {
    addCache("blocks_storage.bucket_store.index_cache", config.storeGateway.indexCache);
    addCache("blocks_storage.bucket_store.chunks_cache", config.storeGateway.chunksCache);
  }
  if (runs("ruler")) {
    const [rules, client] = [ruleBucketOptions(config), config.ruler.alertmanagerClient];
    if (rules.section !== undefined) addBucket(rules);
    if (client.tlsEnabled) clients.push(["ruler.alertmanager_client", client]);
  }
  return clients;
}

async function checkMemberPorts(
  { config, explicit }: Loaded,
  read: ReadNamed,
  findings: Findings,
): Promise<void> {
  const { secretFile } = config.cluster;
  const [file] =
    secretFile === "" ? [{ text: "" }] : await read("-cluster.secret-file", [secretFile]);
  if (file === undefined) return;
  const result = await protectMemberPorts(config, explicit, async () => file.text);
  if ("problem" in result) findings.errors.push(result.problem);
  const refusal = memberAddressRefusal("value" in result ? result.value : config, explicit);
  if (refusal !== undefined) findings.errors.push(`server.http_listen_address: ${refusal.message}`);
}

async function checkDataDirectory(
  config: Config,
  { fileSystem }: CommandMachine,
  findings: Findings,
): Promise<void> {
  try {
    await checkDiskListenAddress(config, fileSystem);
  } catch (error) {
    const text = errorMessage(error);
    if (error instanceof OpError) findings.errors.push(`server.http_listen_address: ${text}`);
    // The directory may be closed to the user who checks.
    else findings.warnings.push(`the WAL's directory was not checked: ${text}`);
  }
}

async function checkRuntimeFiles(
  config: Config,
  read: ReadNamed,
  findings: Findings,
): Promise<void> {
  const texts = await read("-runtime-config.file", config.runtimeConfig.files);
  const reading = readRuntimeFiles(texts, runtimeDefaults(config));
  pushAll(findings.classified, reading.classified);
  if ("errors" in reading) pushAll(findings.errors, reading.errors);
  else pushAll(findings.warnings, reading.warnings);
}

function report({ classified, warnings, errors }: Findings): string[] {
  const byClass = Map.groupBy(classified, (setting) => setting.class);
  const count = (name: Classified["class"]): string => `${byClass.get(name)?.length ?? 0} ${name}`;
  const counts = [count("honoured"), count("not applicable"), count("refused")].join(", ");
  return [
    ...section("Honoured", settingLines(byClass.get("honoured"))),
    ...section("Not applicable", settingLines(byClass.get("not applicable"))),
    ...section("Refused, unsafe to ignore", settingLines(byClass.get("refused"))),
    ...section("Warnings at start", warnings),
    ...section("Errors", errors),
    `The configuration is ${errors.length === 0 ? "valid" : "not valid"}: ${counts}.`,
  ];
}

function settingLines(settings: readonly Classified[] = []): string[] {
  return [...Map.groupBy(settings, ({ reason }) => reason)].flatMap(([reason, list]) => {
    const lines = list.map(({ name, where }) => `${name} (${where})`);
    return reason === "" ? lines : [`${reason}:`, ...lines.map((line) => `  ${line}`)];
  });
}

function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [`${title}:`, ...lines.map((line) => `  ${line}`), ""];
}
