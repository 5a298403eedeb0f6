/** Undefined if the input is missing or not JSON. Bytes are read as UTF-8. */
export function tryParseJson(input: string | Uint8Array | undefined): unknown {
  try {
    return JSON.parse(typeof input === "string" ? input : new TextDecoder().decode(input));
  } catch {
    return undefined;
  }
}
