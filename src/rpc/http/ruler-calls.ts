import { RULE_CONFIG_CALLS, RULER_CALLS } from "../calls/ruler.ts";
import type { RuleConfigService, RulerClient } from "../ruler.ts";
import { routesOf } from "./call.ts";
import type { RpcRoute } from "./rpc-route.ts";

export function rulerRoutes(ruler: RulerClient): RpcRoute[] {
  return routesOf(RULER_CALLS, ruler);
}

export function rulerConfigRoute(api: RuleConfigService): RpcRoute {
  return routesOf(RULE_CONFIG_CALLS, api)[0] as RpcRoute;
}
