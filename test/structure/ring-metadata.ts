/** The keys of ring metadata are read and written in one module. Others may only pass an entry's metadata on whole. */
import { codeOnly, findAll, type SourceFile } from "./source-text.ts";

const STATE = "src/replication/state.ts";
const FIELDS = "src/replication/state/";
/** They encode, compare and merge entries without knowing any key. */
const OPAQUE = new Set(["src/ring/codec.ts", "src/ring/descriptor.ts"]);

/** `versions` is its name in the JSON of a ring page. */
const ACCESS =
  /\b((?:metadata|versions)(?:\?\.)?\[|Object\.(?:keys|values|entries|hasOwn)\([\w.?]*(?:metadata|versions)\b|in [\w.?]*(?:metadata|versions)\b)/g;
const KEY = /(?:key: |\b(?:text|number|list)\()"([a-z]+(?:_[a-z]+)+)"/g;

export function ringMetadataFaults(files: readonly SourceFile[]): string[] {
  const keys = files
    .filter(({ path }) => path.startsWith(FIELDS))
    .flatMap(({ text }) => Array.from(text.matchAll(KEY), ([, key]) => key));
  // In an object literal that is given as `metadata`.
  const write = new RegExp(`\\b(metadata: (?:\\w+\\()?\\{[^}]*\\b(?:${keys.join("|")})\\b)`, "g");
  return files
    .filter(({ path }) => path.startsWith("src/") && path !== STATE && !OPAQUE.has(path))
    .filter(({ path, text }) => /ring\/|\.\/instance\.ts/.test(path + text))
    .flatMap(({ path, text }) =>
      [...findAll(codeOnly(text), ACCESS), ...findAll(text, write)].map(
        ({ line }) =>
          `${path}:${line}: touches ring metadata: use stateOf and withState of ${STATE}`,
      ),
    );
}
