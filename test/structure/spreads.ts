/** A spread argument overflows the stack at about 120,000 elements, a size that tests seldom reach. */
import { codeOnly, findAll, type SourceFile } from "./source-text.ts";

/** The DOM takes children only as arguments. */
const BROWSER = "src/ui/explore/client/";

export function spreadFaults(files: readonly SourceFile[]): string[] {
  return files
    .filter(
      ({ path, text }) =>
        path.startsWith("src/") && !path.startsWith(BROWSER) && text.includes("..."),
    )
    .flatMap(({ path, text }) =>
      spreadArgumentLines(codeOnly(text)).map(
        (line) =>
          `${path}:${line}: spread argument: pass an array, or use maxOf, minOf or pushAll of src/base/arrays.ts`,
      ),
    );
}

function spreadArgumentLines(code: string): number[] {
  // A rest parameter may be passed on: its elements have already fitted on the stack.
  const restParameters = new Set(findAll(code, /\.\.\.(\w+):/g).map(({ text }) => text));
  const brackets: string[] = [];
  const lines: number[] = [];
  let line = 1;
  for (const [token, name] of code.matchAll(
    /\\.|[\n()[\]{}]|\.\.\.(?<=[(,]\s*\.\.\.)(\w+(?=[:,)]))?/g,
  )) {
    if (token === "\n") line++;
    else if ("([{".includes(token)) brackets.push(token);
    else if (")]}".includes(token)) brackets.pop();
    else if (token.startsWith("...") && brackets.at(-1) === "(" && !restParameters.has(name ?? ""))
      lines.push(line);
  }
  return lines;
}
