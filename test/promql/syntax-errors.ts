import { readFileSync } from "node:fs";

export interface SyntaxErrorCase {
  readonly query: string;
  /** With its position. */
  readonly message: string;
}

/** Wrong queries with what Prometheus 3.5.3 says about them: its parser wrote syntax-errors.tsv. Messages about experimental features name our setting. */
export function syntaxErrors(): SyntaxErrorCase[] {
  const text = readFileSync(new URL("./syntax-errors.tsv", import.meta.url), "utf8");
  return text
    .trimEnd()
    .split("\n")
    .map((line) => {
      const [query = "", position = "", message = ""] = line.split("\t");
      return {
        query: JSON.parse(query) as string,
        message: `${position}: parse error: ${message}`,
      };
    });
}
