/** JSON responses with a list of label names or values, encoded and decoded in steps. */
import { Buffer } from "node:buffer";
import { OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import { listJson, parseListJson } from "../../wire/list-json.ts";
import { JSON_MAX_BYTES } from "./response-json.ts";
import type { ListResponse } from "./rpc-route.ts";

/** Smaller responses are parsed in one step. */
const SMALL_BYTES = 64 * 1024;

/** A bare list, or an object with the list first and then the members of `rest`. */
export function listResponse(
  items: readonly string[],
  member?: { readonly key: string; readonly rest: object },
): ListResponse {
  if (member === undefined) return { kind: "list", parts: listJson(items) };
  const after = `,${JSON.stringify(member.rest).slice(1)}`;
  return { kind: "list", parts: between(`{"${member.key}":`, items, after) };
}

function* between(before: string, items: readonly string[], after: string): Work<Buffer[]> {
  return [Buffer.from(before), ...(yield* listJson(items)), Buffer.from(after)];
}

export function* encodeListResponse(result: ListResponse): Work<Buffer[]> {
  const parts = yield* result.parts;
  if (parts.reduce((sum, { length }) => sum + length, 0) <= JSON_MAX_BYTES) return parts;
  throw new OpError(
    "ingester-answer-too-large",
    "the response is larger than 256 MiB of JSON; narrow it with match[], limit or a shorter time range",
  );
}

/**
 * Parses the list of a large response, and returns the response with that list emptied. `nextKey`
 * is the key that follows the list. A small, malformed or differently ordered response is returned
 * unchanged for the ordinary decoder.
 */
export function* splitListResponse(
  body: Buffer,
  member?: { readonly key: string; readonly nextKey: string },
): Work<{ readonly items?: string[]; readonly rest: Buffer }> {
  if (body.length <= SMALL_BYTES) return { rest: body };
  const before = member === undefined ? "" : `{"${member.key}":`;
  if (body.toString("latin1", 0, before.length) !== before) return { rest: body };
  const end = member === undefined ? body.length : body.lastIndexOf(`],"${member.nextKey}":`) + 1;
  // The strings, and their slots in the lists that they pass through.
  yield 4 * body.length;
  const items = yield* parseListJson(body.subarray(before.length, end));
  if (items === undefined) return { rest: body };
  return { items, rest: Buffer.concat([Buffer.from(`${before}[]`), body.subarray(end)]) };
}
