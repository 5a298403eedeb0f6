/**
 * The query box: CodeMirror with the language of the Prometheus project. It lives in a shadow root, because there its
 * styles come as style sheets made by script, which our content security policy allows; elsewhere they would be inline.
 */
import {
  acceptCompletion,
  autocompletion,
  closeBrackets,
  closeBracketsKeymap,
  closeCompletion,
  completionKeymap,
  moveCompletionSelection,
  selectedCompletion,
} from "@codemirror/autocomplete";
import {
  defaultKeymap,
  history,
  historyKeymap,
  insertNewlineAndIndent,
} from "@codemirror/commands";
import { bracketMatching, syntaxHighlighting } from "@codemirror/language";
import { EditorState, Prec, StateEffect, StateField } from "@codemirror/state";
import {
  Decoration,
  type DecorationSet,
  EditorView,
  type KeyBinding,
  keymap,
  placeholder,
} from "@codemirror/view";
import { PromQLExtension } from "@prometheus-io/codemirror-promql";
import type { ApiClient } from "./api-client.ts";
import { EDITOR_THEME, HIGHLIGHTING } from "./editor-style.ts";
import type { ErrorPosition } from "./error-position.ts";
import { lintingExtremes, NEWER_HIGHLIGHTS, withOurFunctions } from "./language.ts";

export interface EditorEvents {
  readonly onRun: () => void;
  /** Escape, when no completion is open. */
  readonly onEscape: () => void;
}

export class QueryEditor {
  readonly #view: EditorView;
  readonly #promql = new PromQLExtension();

  constructor(host: HTMLElement, label: string, { onRun, onEscape }: EditorEvents) {
    const root = host.attachShadow({ mode: "open", delegatesFocus: true });
    this.#promql.setLinter(lintingExtremes(this.#promql.getLinter()));
    this.#view = new EditorView({
      root,
      parent: root,
      state: EditorState.create({
        extensions: [
          Prec.highest(keymap.of(ownKeys(onRun, onEscape))),
          keymap.of([...closeBracketsKeymap, ...defaultKeymap, ...historyKeymap]),
          history(),
          bracketMatching(),
          closeBrackets(),
          autocompletion({
            override: [
              async (context) => {
                // After a closing bracket, the library offers what belongs inside it.
                if (context.matchBefore(/[)\]}]/) !== null) return null;
                const found = await this.#promql.getComplete().promQL(context);
                // The list would open over another box, and nothing would close it.
                if (found === null || !this.#view.hasFocus) return null;
                // The library leaves room for a closing bracket also where there is none.
                return withOurFunctions({ ...found, to: Math.max(found.to ?? 0, context.pos) });
              },
            ],
            defaultKeymap: false,
            icons: false,
            maxRenderedOptions: 100,
            // Enter takes the selected entry, so only the user selects one.
            selectOnOpen: false,
            // What was selected is taken at once: Enter would run half a query instead.
            interactionDelay: 0,
          }),
          this.#promql.asExtension(),
          syntaxHighlighting(HIGHLIGHTING),
          NEWER_HIGHLIGHTS,
          EDITOR_THEME,
          serverError,
          placeholder("PromQL, for example: sum by (job) (rate(http_requests_total[5m]))"),
          EditorView.lineWrapping,
          EditorView.contentAttributes.of({ "aria-label": label, spellcheck: "false" }),
        ],
      }),
    });
  }

  get query(): string {
    return this.#view.state.doc.toString();
  }

  set query(query: string) {
    if (query === this.query) return;
    const { length } = this.#view.state.doc;
    this.#view.dispatch({
      changes: { from: 0, to: length, insert: query },
      selection: { anchor: query.length },
    });
  }

  focus(): void {
    this.#view.focus();
  }

  destroy(): void {
    this.#view.destroy();
  }

  /** Names and values come from there. */
  completeFrom(client: ApiClient): void {
    this.#promql.setComplete({
      remote: {
        url: client.path,
        httpMethod: "GET",
        fetchFn: (address, init) => client.completions(address as string, init?.signal ?? null),
      },
    });
  }

  /** Underlined until the query changes. */
  showError(position: ErrorPosition | undefined): void {
    this.#view.dispatch({ effects: markError.of(position) });
  }

  goTo({ from }: ErrorPosition): void {
    this.#view.dispatch({ selection: { anchor: from }, scrollIntoView: true });
    this.#view.focus();
  }
}

/** Enter runs the query, unless the user has selected a completion. */
function ownKeys(onRun: () => void, onEscape: () => void): KeyBinding[] {
  const run = (view: EditorView): boolean => {
    closeCompletion(view);
    onRun();
    return true;
  };
  return [
    {
      key: "Enter",
      run: (view) => acceptCompletion(view) || run(view),
      shift: insertNewlineAndIndent,
    },
    { key: "Mod-Enter", run },
    { key: "Tab", run: completeWord },
    {
      key: "Escape",
      run: (view) => {
        if (!closeCompletion(view)) onEscape();
        return true;
      },
    },
    ...completionKeymap.filter(({ key }) => key !== "Enter" && key !== "Escape"),
  ];
}

/** Takes the selected completion, or the first for a word that was begun. Otherwise Tab leaves the box. */
function completeWord(view: EditorView): boolean {
  const { state } = view;
  const isBegun = state.wordAt(state.selection.main.head) !== null;
  if (isBegun && selectedCompletion(state) === null) moveCompletionSelection(true)(view);
  return acceptCompletion(view);
}

const markError = StateEffect.define<ErrorPosition | undefined>();
const ERROR_MARK = Decoration.mark({ class: "server-error" });

const serverError = StateField.define<DecorationSet>({
  create: () => Decoration.none,
  update(marks, { docChanged, effects, newDoc }) {
    for (const effect of effects) {
      if (!effect.is(markError)) continue;
      const { from = 0, to = 0 } = effect.value ?? {};
      const end = Math.min(to, newDoc.length);
      return from < end ? Decoration.set(ERROR_MARK.range(from, end)) : Decoration.none;
    }
    return docChanged ? Decoration.none : marks;
  },
  provide: (field) => EditorView.decorations.from(field),
});
