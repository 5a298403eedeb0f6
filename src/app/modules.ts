/**
 * What the program is made of and which part needs which. Parts are built and started in the order of `loadModules`
 * and stopped in reverse; `http` listens early, so that /ready and /metrics answer
 * while the ingester replays, and `traffic` is last: it lets pushes and queries in once everything runs, and
 * on the way out it is first: no new work, then the work under way, then the parts below.
 */

import type { Config } from "../config/config.ts";
import type { Target } from "../config/targets.ts";
import { appenderModule } from "./appender-module.ts";
import { exemplarMetadataClientsModule } from "./exemplar-metadata-modules.ts";
import { meteringModule } from "./metering-module.ts";
import type { Module } from "./module.ts";
import { pagesModule } from "./pages-module.ts";
import type { Parts } from "./parts.ts";
import { processModules, trafficModule } from "./process-modules.ts";
import { sidecarModules } from "./sidecar-module.ts";
import { blockModules, identityModules } from "./storage-modules.ts";
import { usageModule } from "./usage-module.ts";

/** The modules that these targets can need, in the order of their start. The code of other components is not loaded. */
export async function loadModules(targets: readonly Target[]): Promise<readonly Module<Parts>[]> {
  const loadFor = async <Code>(users: readonly Target[], load: () => Promise<Code>) =>
    targets.some((target) => target === "all" || users.includes(target)) ? await load() : undefined;
  const readers = ["querier", "query-frontend", "ruler"] as const;
  const [ingester, distributor, gateway, compactor, query, ruler] = await Promise.all([
    loadFor(["ingester"], () => import("./ingester-modules.ts")),
    loadFor(["distributor"], () => import("./distributor-modules.ts")),
    // A sidecar with a querier may need a store-gateway of its own.
    loadFor(["store-gateway", "sidecar"], () => import("./store-gateway-modules.ts")),
    loadFor(["compactor"], () => import("./compactor-modules.ts")),
    loadFor(readers, () => import("./query-modules.ts")),
    loadFor(["ruler"], () => import("./ruler-modules.ts")),
  ]);
  return [
    processModules,
    ruler?.rulerRingModule,
    identityModules,
    ruler?.ruleSourceModules,
    usageModule,
    meteringModule,
    ingester?.ingesterModules,
    exemplarMetadataClientsModule,
    distributor?.distributorRingModules,
    appenderModule,
    blockModules,
    distributor?.pendingDeletionsModule,
    distributor?.exemplarMetadataWriterModule,
    distributor?.distributorModule,
    gateway?.storeGatewayModules,
    compactor?.compactorModules,
    sidecarModules,
    query?.queryModules,
    ruler?.rulerModules,
    query?.queryApiModules,
    ruler?.rulerApiModules,
    query?.querierRingModule,
    pagesModule,
    trafficModule,
  ].flatMap((group) => group ?? []);
}

/** What each target is made of, beside what that needs. */
export const TARGETS = {
  all: [
    "ingesterRing",
    "storeGateway",
    "compactor",
    "distributor",
    "querierRing",
    "queryFrontend",
    "queryApi",
    "rulerApi",
    "pages",
    "traffic",
  ],
  distributor: ["distributor", "pages", "traffic"],
  ingester: ["ingesterRing", "pages", "traffic"],
  querier: ["querierRing", "queryApi", "pages", "traffic"],
  "query-frontend": ["queryFrontend", "queryApi", "pages", "traffic"],
  compactor: ["compactor", "pages", "traffic"],
  "store-gateway": ["storeGateway", "pages", "traffic"],
  ruler: ["rulerApi", "pages", "traffic"],
  sidecar: ["sidecar", "pages", "traffic"],
} as const satisfies Record<Config["target"][number], readonly (keyof Parts)[]>;
