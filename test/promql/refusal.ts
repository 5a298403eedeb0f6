import { OpError } from "../../src/base/errors.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";

/** What the parser says of a wrong query; undefined: it is right. */
export function refusal(query: string): string | undefined {
  try {
    parseExpr(query);
  } catch (error) {
    if (error instanceof OpError && error.code === "bad-data") return error.message;
    throw error;
  }
}
