/** The names that `-target` takes, and the components that each of them starts. */

import { type Kind, listKind } from "../base/options/kinds.ts";
import { type Option, option, type Texts } from "../base/options/option.ts";
import { good } from "../base/options/parsed.ts";
import { NO_ALERTMANAGER } from "./mimir/classes.ts";

const COMPONENTS = [
  "all",
  "distributor",
  "ingester",
  "querier",
  "query-frontend",
  "store-gateway",
  "compactor",
  "ruler",
  "sidecar",
] as const;

export type Target = (typeof COMPONENTS)[number];

/** Mimir's read-write deployment mode. */
const GROUPS: ReadonlyMap<string, readonly Target[]> = new Map([
  ["write", ["distributor", "ingester"]],
  ["read", ["query-frontend", "querier"]],
  ["backend", ["store-gateway", "compactor", "ruler"]],
]);

const KAFKA_ONLY = "this component belongs to Kafka ingest storage, which is not supported";

/** Mimir's targets that start nothing here, each with the reason. */
export const IDLE_TARGETS: ReadonlyMap<string, string> = new Map([
  ["alertmanager", NO_ALERTMANAGER],
  ["overrides-exporter", "every process exports the limits as metrics"],
  ["query-scheduler", "query frontends schedule queries themselves"],
  ["compactor-scheduler", "compactors share their work through their ring"],
  ["flusher", "nothing is flushed; start an ingester on the directory and POST /ingester/flush"],
  ["purger", "compactors delete tenants"],
  ["continuous-test", "no test series are written or read"],
  ["block-builder", KAFKA_ONLY],
  ["block-builder-scheduler", KAFKA_ONLY],
  ["usage-tracker", KAFKA_ONLY],
  ["memberlist-kv", "every process with memberlist.join_members takes part in the gossip"],
]);

export function targets(texts: Texts<readonly Target[]>): Option<readonly Target[]> {
  return option(targetsKind(), texts, texts.default);
}

/** Parses to components only, so the rest of the program sees neither groups nor idle targets. */
export function targetsKind(): Kind<readonly Target[]> {
  const names = listKind([...COMPONENTS, ...GROUPS.keys()]);
  return {
    name: names.name,
    form: "list",
    print: names.print,
    parse(text) {
      const running = text.split(",").filter((name) => !IDLE_TARGETS.has(name.trim()));
      const parsed = names.parse(running.join(","));
      if ("problem" in parsed) return parsed;
      return good([
        ...new Set(parsed.value.flatMap((name) => GROUPS.get(name) ?? [name as Target])),
      ]);
    },
  };
}
