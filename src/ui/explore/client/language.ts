/**
 * Fills the gaps of codemirror-promql 0.317: it knows `min_of` and `max_of` in durations only, does not highlight the newer
 * functions and modifiers, and offers functions that Muninn lacks.
 */
import type { CompletionResult } from "@codemirror/autocomplete";
import { ensureSyntaxTree, syntaxTree } from "@codemirror/language";
import { EditorState, Prec, type Range } from "@codemirror/state";
import { Decoration, EditorView } from "@codemirror/view";
import { LanguageType, type LintStrategy, promQLLanguage } from "@prometheus-io/codemirror-promql";
import { withoutExtremes } from "./without-extremes.ts";

const LANGUAGE = promQLLanguage(LanguageType.PromQL);
const PARSE_MAX_MS = 100;

export function lintingExtremes(linter: LintStrategy): LintStrategy {
  const lint = linter.promQL();
  return {
    promQL: () => (view) => {
      const written = view.state.doc.toString();
      const doc = withoutExtremes(written);
      if (doc === written) return lint(view);
      const state = EditorState.create({ doc, extensions: LANGUAGE });
      ensureSyntaxTree(state, doc.length, PARSE_MAX_MS);
      // The linter looks at nothing but the state, which gets the finished tree by an update.
      return lint({ state: state.update({}).state } as EditorView);
    },
  };
}

const UNSUPPORTED = ["integral", "start_timestamp"];
const EXTREMES = [
  { label: "min_of", info: "Return the smaller of two scalars" },
  { label: "max_of", info: "Return the larger of two scalars" },
].map((entry) => ({ ...entry, detail: "function", type: "function" }));

export function withOurFunctions(result: CompletionResult): CompletionResult {
  if (!result.options.some(({ label, type }) => label === "pi" && type === "function")) {
    return result;
  }
  const known = result.options.filter(
    ({ label, type }) => type !== "function" || !UNSUPPORTED.includes(label),
  );
  return { ...result, options: [...known, ...EXTREMES] };
}

const coloured = (name: string): Decoration => Decoration.mark({ class: name });
const FUNCTION = coloured("promql-function");
const KEYWORD = coloured("promql-keyword");
const KEYWORD_NODES = /^(?:Fill|FillLeft|FillRight|TrimUpper|TrimLower)$/;

export const NEWER_HIGHLIGHTS = Prec.highest(
  EditorView.decorations.of(({ state }) => {
    const marks: Range<Decoration>[] = [];
    syntaxTree(state).iterate({
      enter: ({ name, from, to }) => {
        const isExtreme =
          name === "Identifier" && /^m(?:in|ax)_of\($/.test(state.sliceDoc(from, to + 1));
        if (from === to) return;
        if (name === "FunctionIdentifier" || isExtreme) marks.push(FUNCTION.range(from, to));
        else if (KEYWORD_NODES.test(name)) marks.push(KEYWORD.range(from, to));
      },
    });
    return Decoration.set(marks, true);
  }),
);
