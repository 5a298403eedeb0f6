/** A JSON answer that is, or holds, a list of label names or values. The list is written and read in steps. */
import { Buffer } from "node:buffer";
import { OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import { listJson, parseListJson } from "../../wire/list-json.ts";
import { JSON_MAX_BYTES } from "./answer-json.ts";
import type { ListAnswer } from "./rpc-route.ts";

/** Smaller answers are parsed at once. */
const SMALL_BYTES = 64 * 1024;

/** Alone, or as the first member of an object, followed by those of `rest`. */
export function listAnswer(
  items: readonly string[],
  member?: { readonly key: string; readonly rest: object },
): ListAnswer {
  if (member === undefined) return { kind: "list", parts: listJson(items) };
  const after = `,${JSON.stringify(member.rest).slice(1)}`;
  return { kind: "list", parts: between(`{"${member.key}":`, items, after) };
}

function* between(before: string, items: readonly string[], after: string): Work<Buffer[]> {
  return [Buffer.from(before), ...(yield* listJson(items)), Buffer.from(after)];
}

export function* encodeListAnswer(answer: ListAnswer): Work<Buffer[]> {
  const parts = yield* answer.parts;
  if (parts.reduce((sum, { length }) => sum + length, 0) <= JSON_MAX_BYTES) return parts;
  throw new OpError(
    "ingester-answer-too-large",
    "the response is larger than 256 MiB of JSON; narrow it with match[], limit or a shorter time range",
  );
}

/**
 * The list of a large answer, and the answer with an empty list in its place. `nextKey` is that of the member after the list. An
 * answer that is small, malformed or laid out differently is returned as it is, for a decoder that takes it whole.
 */
export function* splitListAnswer(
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
