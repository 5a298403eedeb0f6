/** The texts of -help and -help-all. */
import { pushAll } from "../base/arrays.ts";
import { type Option, placeholderOf, shownDefault } from "../base/options/option.ts";
import { commandFlags } from "./flags.ts";
import { type PlacedOption, placedOptions } from "./schema.ts";

/** Titles of the parts of `Config`, in its order. */
export const sectionTitles: ReadonlyMap<string, string> = new Map([
  ["", "Process"],
  ["auth", "Tenants"],
  ["log", "Log"],
  ["server", "Server"],
  ["distributor", "Distributor"],
  ["ingester", "Ingester"],
  ["ingesterClient", "Ingester client"],
  ["tsdb", "Head"],
  ["querier", "Querier"],
  ["queryFrontend", "Query frontend"],
  ["tenantFederation", "Tenant federation"],
  ["ring", "Ingester ring"],
  ["distributorRing", "Distributor ring"],
  ["storeGateway", "Store-gateway"],
  ["storeGatewayRing", "Store-gateway ring"],
  ["compactor", "Compactor"],
  ["compactorRing", "Compactor ring"],
  ["querierRing", "Querier ring"],
  ["ruler", "Ruler"],
  ["rulerRing", "Ruler ring"],
  ["rulerStorage", "Rule storage"],
  ["sidecar", "Prometheus sidecar"],
  ["sidecarRing", "Sidecar ring"],
  ["cluster", "Cluster"],
  ["memberlist", "Gossip"],
  ["storage", "Bucket"],
  ["runtimeConfig", "Runtime configuration"],
  ["limits", "Limits, per tenant"],
]);

export function sectionOf({ place }: PlacedOption): string {
  return place.length === 1 ? "" : (place[0] as string);
}

export function helpText(all: boolean): string {
  const parts = [
    "Usage: muninn [flags]",
    "       muninn tool …          inspect and repair rings, blocks and configuration",
    "       muninn dev-cluster …   run a multi-process cluster on this machine",
    "",
    "Command",
  ];
  for (const { name, value, doc } of commandFlags) pushAll(parts, flagLines(name, value, doc));
  for (const [section, title] of sectionTitles) {
    const options = placedOptions
      .filter((placed) => sectionOf(placed) === section)
      .map(({ option }) => option)
      .filter((option) => option.flag !== undefined && (all || option.basic));
    if (options.length === 0) continue;
    parts.push("", title);
    for (const option of options) {
      pushAll(parts, flagLines(option.flag as string, placeholderOf(option), textOf(option)));
    }
  }
  if (!all)
    parts.push("", "All flags: muninn -help-all. All keys: docs/reference/configuration.md.");
  return `${parts.join("\n")}\n`;
}

function flagLines(name: string, value: string, doc: string): string[] {
  return [`  -${name}${value === "" ? "" : ` ${value}`}`, `        ${doc}`];
}

function textOf(option: Option): string {
  const shown = shownDefault(option);
  return shown === "" ? option.doc : `${option.doc} (default ${shown})`;
}
