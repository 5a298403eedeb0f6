import { OpError } from "../../base/errors.ts";

/** JSON of an answer that grows with the data, such as label values. It can exceed V8's longest string. */
export function answerJson(answer: unknown): string {
  try {
    return JSON.stringify(answer);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw new OpError(
      "ingester-answer-too-large",
      "the response is larger than 512 MiB of JSON; narrow it with match[], limit or a shorter time range",
    );
  }
}

/** The most that a client accepts. A string of Node holds no more than half a gigabyte. */
export const JSON_MAX_BYTES = 256 * 1024 * 1024;
