import { OpError } from "../../base/errors.ts";

/** For responses that grow with the data and can exceed V8's maximum string length. */
export function responseJson(result: unknown): string {
  try {
    return JSON.stringify(result);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw new OpError(
      "ingester-answer-too-large",
      "the response is larger than 512 MiB of JSON; narrow it with match[], limit or a shorter time range",
    );
  }
}

/** The largest JSON response that a client accepts; V8's strings end at 512 MiB. */
export const JSON_MAX_BYTES = 256 * 1024 * 1024;
