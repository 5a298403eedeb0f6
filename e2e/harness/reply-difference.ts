/** What it means that Muninn and Prometheus answer a generated query alike. */
import type { QueryNode } from "../../test/promql/generator/query-node.ts";
import type { Reply } from "./promql-pair.ts";
import { difference } from "./query.ts";

/**
 * Relative, for what the grammar does not call exact: logarithms and sines of Go and V8 differ in the last bit, and variances of
 * large numbers lose digits in any order. All else is the same to the last bit.
 */
const TOLERANCE = 1e-9;

/** How two replies to a query differ, or undefined. */
export function replyDifference(
  node: QueryNode,
  { ours, theirs }: { readonly ours: Reply; readonly theirs: Reply },
): string | undefined {
  if (ours.status !== theirs.status) return `status ${ours.status}, not ${theirs.status}`;
  if (ours.body.data !== undefined && theirs.body.data !== undefined) {
    return difference(ours.body.data, theirs.body.data, node.type === "vector" ? TOLERANCE : 0);
  }
  const [left, right] = [errorOf(ours), errorOf(theirs)];
  return left === right ? undefined : `error ${left}, not ${right}`;
}

function errorOf({ body }: Reply): string | undefined {
  // Of several errors of one evaluation, which comes first is chance in Prometheus: it walks hash maps.
  return body.errorType === "execution" ? body.errorType : body.error;
}
