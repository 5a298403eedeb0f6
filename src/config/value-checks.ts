/** Values as people paste them: with a line break, a scheme or a port too many, or without a unit. */
import type { Environment } from "./expand-env.ts";
import type { Fault } from "./fault.ts";
import type { Config } from "./schema.ts";
import type { Setting } from "./setting.ts";

const PADDED = /^\s|\s$/;
const PADDING = "begins or ends with a space or a line break, which counts as part of the value";
/** Where they are used, these are trimmed. */
const TRIMMED = /\.(?:account_key|connection_string|service_account)$/;
/** As megabytes this would be a usual size, and as bytes it is of no use. */
const LIKELY_MEGABYTES_MAX = 4096;

/** The SDKs read these themselves. */
const VARIABLES: Readonly<Record<string, RegExp>> = {
  s3: /^AWS_/,
  azure: /^AZURE_/,
  gcs: /^GOOGLE_APPLICATION_CREDENTIALS$/,
};

/** Never quotes a text, which may be a secret. */
export function valueWarnings(settings: Iterable<Setting>): Fault[] {
  const warnings = new Map<string, Fault>();
  for (const { option, value, text, name } of settings) {
    const { yaml: key, kind } = option;
    // `common.storage` gives its value to two options.
    const add = (message: string): void => void warnings.set(name, { key, message });
    const isText = kind.name === "string" || kind.name === "secret";
    if (isText && PADDED.test(String(value)) && !TRIMMED.test(key)) add(PADDING);
    if (kind.name === "size" && /^[1-9]\d*$/.test(text) && Number(text) <= LIKELY_MEGABYTES_MAX) {
      add(`${text} has no unit, so it means ${text} bytes; write ${text}MiB or ${text}B`);
    }
  }
  return [...warnings.values()];
}

export function environmentWarnings({ storage, rulerStorage }: Config, env: Environment): string[] {
  const isRead = (name: string): boolean =>
    [storage, rulerStorage].some(({ backend }) => VARIABLES[backend]?.test(name));
  return Object.entries(env)
    .filter(([name, value = ""]) => isRead(name) && PADDED.test(value))
    .map(([name]) => `the environment variable ${name} ${PADDING}`);
}

/** `isMember`: the process opens the ports of a cluster. */
export function listenFaults({ server, memberlist }: Config, isMember: boolean): Fault[] {
  const listeners = [
    ["server.http_listen_address", server.httpListenAddress, "server.http_listen_port"],
    ["server.rpc_listen_address", server.rpcListenAddress, "server.rpc_listen_port"],
    ["memberlist.bind_addr", memberlist.bindAddr, "memberlist.bind_port"],
  ] as const;
  return listeners
    .slice(0, isMember ? undefined : 1)
    .filter(([, address]) => /[\s/[\]]|^[^:]*:\d*$/.test(address))
    .map(([key, address, portKey]) => ({
      key,
      message: `${JSON.stringify(address)} must be only an IP address or a host name; the port is set by ${portKey}`,
    }));
}

export function joinFaults({ memberlist }: Config): Fault[] {
  return memberlist.joinMembers
    .filter((member) => member.includes("/"))
    .map((member) => ({
      key: "memberlist.join_members",
      message: `${member} cannot be joined; write host:port with the gossip port, without a scheme or path`,
    }));
}
