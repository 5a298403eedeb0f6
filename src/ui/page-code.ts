/** What renders the pages. page-routes.ts loads it when the first one is opened. */
export { cardinalityHandler } from "./cardinality/cardinality-page.ts";
export { haTrackerHandler } from "./cluster/ha-tracker-page.ts";
export { memberlistHandlers } from "./cluster/memberlist-page.ts";
export { userStatsHandler } from "./cluster/user-stats-page.ts";
export { compactorHandlers } from "./compactor/compactor-pages.ts";
export { configurationHandler } from "./configuration-page.ts";
export { activeQueriesHandlers } from "./queries/active-page.ts";
export { statisticsHandler } from "./queries/statistics-page.ts";
export { ringHandlers } from "./ring/ring-page.ts";
export { rulesHandler } from "./rules/rules-page.ts";
export { statusHandler } from "./status-page.ts";
export { storeGatewayHandlers } from "./store-gateway/store-gateway-pages.ts";
export { tenantsHandler } from "./tenants/tenants-page.ts";
export { usageHandler } from "./usage/usage-page.ts";
