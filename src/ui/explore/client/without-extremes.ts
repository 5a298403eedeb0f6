/** Strings and comments, which are skipped, calls of the two functions, and what nests or separates arguments. */
const TOKENS =
  /"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|`[^`]*`|#.*|(?<![\w:])m(?:in|ax)_of\s*\(|[(){},]/g;

/** `min_of(a, b)` as `      (a+ b)`: the same type and the same positions, in a form that the editor's grammar knows. */
export function withoutExtremes(query: string): string {
  /** For each open bracket, whether it is a call whose comma is still to come. */
  const open: boolean[] = [];
  return query.replaceAll(TOKENS, (token) => {
    if (token.startsWith("m")) {
      open.push(true);
      return token.replace(/\w+/, (name) => " ".repeat(name.length));
    }
    if (token === "(" || token === "{") open.push(false);
    else if (token === ")" || token === "}") open.pop();
    else if (token === "," && open.at(-1) === true) {
      open[open.length - 1] = false;
      return "+";
    }
    return token;
  });
}
