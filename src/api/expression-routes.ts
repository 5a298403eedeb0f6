/** `format_query` and `parse_query`. */
import { Buffer } from "node:buffer";
import { inTurn } from "../base/work.ts";
import type { Expr } from "../promql/syntax/ast.ts";
import { astJson } from "../promql/syntax/ast-json.ts";
import { printPretty } from "../promql/syntax/printer.ts";
import { parsedQuery } from "../query/planning.ts";
import { checkExpressionSize } from "../query/window.ts";
import type { ApiRoute, Call } from "./api-route.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { NO_ANNOTATIONS, success } from "./json.ts";

export function expressionRoutes({ limits }: ApiDependencies): readonly ApiRoute[] {
  const parse = ({ tenant, parameters }: Call) => {
    const query = parameters.get("query") ?? "";
    const own = limits.forTenant(tenant);
    checkExpressionSize(Buffer.byteLength(query), own);
    return parsedQuery(query, own);
  };
  const answer = (call: Call, shown: (expr: Expr) => unknown) =>
    inTurn(call.budget, () => success(JSON.stringify(shown(parse(call))), NO_ANNOTATIONS));
  const methods = ["GET", "POST"] as const;
  return [
    {
      methods,
      path: "format_query",
      op: "format_query",
      policy: "no-series",
      handle: async (call) => answer(call, printPretty),
    },
    {
      methods,
      path: "parse_query",
      op: "parse_query",
      policy: "no-series",
      handle: async (call) => answer(call, astJson),
    },
  ];
}
