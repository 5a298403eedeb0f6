/** Prometheus' "values" escaping of label names: prefix `U__`, then `_HEX_`, and `__` for `_`. */

/** Undefined if the segment is not a valid label name. */
export function labelNameOfPath(segment: string): string | undefined {
  const name = segment.startsWith("U__") ? unescapeName(segment) : segment;
  return name === "" || !name.isWellFormed() ? undefined : name;
}

/** Invalid escapes are taken literally, as in Prometheus. */
function unescapeName(escaped: string): string {
  const body = escaped.slice(3);
  let name = "";
  for (let i = 0; i < body.length; i++) {
    if (body[i] !== "_") {
      name += body[i];
      continue;
    }
    if (body[i + 1] === "_") {
      name += "_";
      i++;
      continue;
    }
    const end = body.indexOf("_", i + 1);
    const hex = end < 0 ? "" : body.slice(i + 1, end);
    const code = /^[0-9a-fA-F]{1,6}$/.test(hex) ? Number.parseInt(hex, 16) : -1;
    if (code < 0 || code > 0x10ffff || (code >= 0xd800 && code < 0xe000)) return escaped;
    name += String.fromCodePoint(code);
    i = end;
  }
  return name;
}
