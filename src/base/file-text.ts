/** The bytes of a configuration file as text, and the invisible characters that editors leave in it. */

/** Of a file that a flag names. */
export const NAMED_FILE_BYTES_MAX: number = 16 << 20;

/** UTF-8, or UTF-16 after a byte order mark, as Windows PowerShell writes it. */
export function decodeText(bytes: Uint8Array): string {
  const mark = ((bytes[0] ?? 0) << 8) | (bytes[1] ?? 0);
  const encoding = mark === 0xfffe ? "utf-16le" : mark === 0xfeff ? "utf-16be" : "utf-8";
  return new TextDecoder(encoding).decode(bytes);
}

/** YAML counts a lone CR as a line end; the library does not. */
export function withoutLoneCr(text: string): string {
  return text.replaceAll(/\r(?!\n)/g, "\n");
}

export interface Oddity {
  readonly offset: number;
  readonly message: string;
}

/** The first tab in the indentation of a line that is not blank or a comment. */
export function findIndentingTab(text: string): Oddity | undefined {
  const found = /^( *)\t[ \t]*[^\s#]/m.exec(text);
  if (found === null) return undefined;
  return {
    offset: found.index + (found[1] ?? "").length,
    message: "this line is indented with a tab, which YAML does not allow; use spaces",
  };
}

/** The first character that looks like a space, or like nothing, and that YAML takes for a letter. */
export function findOddSpace(text: string, start: number, end: number): Oddity | undefined {
  const found = /(?! )[\p{Zs}\u200b\u2060\ufeff]/u.exec(text.slice(start, end));
  if (found === null) return undefined;
  const code = found[0].charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
  const name = /[\u00a0\u2007\u202f]/.test(found[0]) ? "a no-break space" : "a Unicode space";
  return {
    offset: start + found.index,
    message: `${name} (U+${code}) is not a space to YAML and becomes part of the key or value; replace it with an ordinary space, or quote the value`,
  };
}

/** The parser's message without the text that it quotes, which may be a secret. */
export function yamlErrorText({ code, message }: { code: string; message: string }): string {
  const advice = "put the value in single quotes";
  if (code === "TAG_RESOLVE_FAILED") return `"!" begins a tag, and this one is unknown; ${advice}`;
  if (code === "BAD_DQ_ESCAPE") return `a backslash begins an invalid escape sequence; ${advice}`;
  if (code === "BAD_SCALAR_START") return `a value cannot begin with this character; ${advice}`;
  if (code === "BAD_DIRECTIVE") return 'a line that begins with "%" is a directive';
  return message.replace(/(?<=\w): .*/s, "");
}
