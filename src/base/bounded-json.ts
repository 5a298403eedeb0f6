/** JSON files that a user may have written. A small value takes fifty times its text once parsed, and a schema's complaint far more. */
import * as z from "zod";

export const JSON_VALUES_MAX = 1_000_000;
/** Objects, lists and keys. */
export const JSON_STRUCTURES_MAX = 200_000;

const [QUOTE, BACKSLASH, COMMA, COLON, BRACE, BRACKET] = Buffer.from('"\\,:{[');

/** Throws an Error if it is not JSON, or has too many parts. */
export function parseBoundedJson(bytes: Uint8Array): unknown {
  let [values, structures, isInString] = [0, 0, false];
  for (let at = 0; bytes.length > JSON_STRUCTURES_MAX && at < bytes.length; at++) {
    const byte = bytes[at];
    if (isInString && byte === BACKSLASH) at++;
    else if (byte === QUOTE) isInString = !isInString;
    else if (isInString) continue;
    else if (byte === COMMA) values++;
    else if (byte === COLON || byte === BRACE || byte === BRACKET) structures++;
  }
  if (values > JSON_VALUES_MAX || structures > JSON_STRUCTURES_MAX) {
    throw new Error(
      `it has more than ${JSON_VALUES_MAX} values, or ${JSON_STRUCTURES_MAX} objects, lists and keys`,
    );
  }
  return JSON.parse(new TextDecoder().decode(bytes));
}

/** Like `z.array`, but it stops at the first invalid item. */
export function listOf<Item>(item: z.ZodType<Item>): z.ZodType<Item[]> {
  return z.array(z.unknown()).transform((given, context) => {
    const items: Item[] = [];
    for (const one of given) {
      const parsed = item.safeParse(one);
      if (!parsed.success) {
        const { message = "", path = [] } = parsed.error.issues[0] ?? {};
        context.addIssue({ code: "custom", message, path: [items.length, ...path] });
        return z.NEVER;
      }
      items.push(parsed.data);
    }
    return items;
  });
}
