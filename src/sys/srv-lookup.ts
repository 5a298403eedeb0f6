/** SRV lookups with the search list of resolv.conf(5), which Node applies to addresses only. */
import { Resolver } from "node:dns/promises";
import { readFile } from "node:fs/promises";
import type { NetworkAddress } from "../base/network.ts";

export interface DnsSettings {
  readonly resolvConf: string;
  /** "host:port"; absent: those of the machine. */
  readonly servers?: readonly string[];
}

const NDOTS_MAX = 15;
const TIMEOUT_MS = 2_000;
const TRIES = 2;

/** The records of the first name that has any. Rejects with what each name gave. */
export async function lookupSrv(name: string, settings?: DnsSettings): Promise<NetworkAddress[]> {
  // Read each time: the file changes while a process runs, and some systems have none.
  const resolvConf =
    settings?.resolvConf ?? (await readFile("/etc/resolv.conf", "utf8").catch(() => ""));
  const resolver = new Resolver({ timeout: TIMEOUT_MS, tries: TRIES });
  if (settings?.servers !== undefined) resolver.setServers(settings.servers);
  const reasons: string[] = [];
  for (const candidate of searchNames(name, resolvConf)) {
    try {
      // The target "." says that the service is not offered (RFC 2782).
      const records = (await resolver.resolveSrv(candidate)).filter(({ name }) => name !== "");
      if (records.length > 0) return records.map(({ name: host, port }) => ({ host, port }));
      reasons.push(`${candidate}: no target`);
    } catch (error) {
      reasons.push(`${candidate}: ${String((error as { code?: unknown }).code ?? error)}`);
    }
  }
  throw new Error(`no SRV records (${reasons.join(", ")})`);
}

/** A name with at least `ndots` dots is tried as it is first, others last, and one that ends with a dot only so. */
function searchNames(name: string, resolvConf: string): string[] {
  if (name.endsWith(".")) return [name];
  let domains: string[] = [];
  let ndots = 1;
  for (const line of resolvConf.split("\n")) {
    const [keyword, ...words] = line
      .replace(/[#;].*/, "")
      .trim()
      .split(/\s+/);
    if (keyword === "search" || keyword === "domain") domains = words;
    const option = words.findLast((word) => /^ndots:\d+$/.test(word));
    if (keyword === "options" && option !== undefined) {
      ndots = Math.min(Number(option.slice("ndots:".length)), NDOTS_MAX);
    }
  }
  const searched = domains.filter((domain) => domain !== ".").map((domain) => `${name}.${domain}`);
  return name.split(".").length > ndots ? [name, ...searched] : [...searched, name];
}
