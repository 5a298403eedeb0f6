/** The tokens of a YAML text, which cost far less than parsing it, and the limits that are checked on them. */
import { CST, Lexer } from "yaml";

export const YAML_DEPTH_MAX = 32;
export const TOO_DEEP = `nested more than ${YAML_DEPTH_MAX} deep`;

/** Of a configuration, runtime or credentials file: room for 10,000 tenants with 25 limits each. */
export const SETTINGS_FILE = {
  bytesMax: 16 * 2 ** 20,
  tokensMax: 2_000_000,
  expandedBytesMax: 32 * 2 ** 20,
} as const;

interface Token {
  readonly type: ReturnType<typeof CST.tokenType>;
  readonly offset: number;
  readonly text: string;
}

export function* tokensOf(text: string, from: number): Iterable<Token> {
  let offset = from;
  let isScalar = false;
  for (const token of new Lexer().lex(text.slice(from))) {
    const type: Token["type"] = isScalar ? null : CST.tokenType(token);
    isScalar = type === "scalar";
    // The lexer's own marks are not in the text.
    const source = isScalar || type === "doc-mode" || type === "flow-error-end" ? "" : token;
    yield { type, offset, text: source };
    offset += source.length;
  }
}

export function depthChange({ type }: Token): number {
  if (type === "flow-map-start" || type === "flow-seq-start") return 1;
  return type === "flow-map-end" || type === "flow-seq-end" ? -1 : 0;
}

/** Why parsing would take too much time, memory or stack, if so. */
export function sizeProblem(text: string, tokensMax: number): string | undefined {
  let [count, brackets, indicators] = [0, 0, 0];
  /** Of the enclosing block collections. */
  const columns: number[] = [];
  /** Undefined after the first content of a line. */
  let column: number | undefined = 0;
  for (const token of tokensOf(text, 0)) {
    if (token.type === "newline") column = 0;
    else if (column !== undefined && token.type === "space") column += token.text.length;
    else if (column !== undefined) {
      if (brackets === 0 && token.type !== "comment") {
        while ((columns.at(-1) ?? -1) >= column) columns.pop();
        columns.push(column);
      }
      column = undefined;
    }
    if (++count > tokensMax) return `the YAML has more than ${tokensMax} tokens; split it`;
    brackets = token.type === "flow-error-end" ? 0 : Math.max(0, brackets + depthChange(token));
    if (token.type === "seq-item-ind" || token.type === "explicit-key-ind") indicators++;
    else if (token.type !== "space") indicators = 0;
    if (Math.max(brackets + indicators, columns.length - 1) > YAML_DEPTH_MAX) return TOO_DEEP;
  }
  return undefined;
}

/** As `sizeProblem`, for a file within SETTINGS_FILE. */
export function settingsSizeProblem(text: string): string | undefined {
  const { bytesMax, tokensMax } = SETTINGS_FILE;
  return text.length > bytesMax ? `larger than ${bytesMax} bytes` : sizeProblem(text, tokensMax);
}
