/** The editor's PromQL comes from a library, which must keep up with the parser. */
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import test from "node:test";
import type * as Autocomplete from "@codemirror/autocomplete";
import type * as Language from "@codemirror/language";
import type * as State from "@codemirror/state";
import { PromQLExtension } from "@prometheus-io/codemirror-promql";
import { FUNCTION_NAMES } from "../../../src/promql/syntax/functions.ts";
import { withoutExtremes } from "../../../src/ui/explore/client/without-extremes.ts";

// In Node the library loads CodeMirror as CommonJS, and two copies of it do not work together. Their types differ too, hence the casts.
const require = createRequire(import.meta.url);
const { CompletionContext } = require("@codemirror/autocomplete") as typeof Autocomplete;
const { ensureSyntaxTree } = require("@codemirror/language") as typeof Language;
const { EditorState } = require("@codemirror/state") as typeof State;

const promql = new PromQLExtension();

function stateOf(doc: string): State.EditorState {
  const state = EditorState.create({ doc, extensions: promql.asExtension() });
  ensureSyntaxTree(state, doc.length, 60_000);
  return state.update({}).state;
}

async function problemsOf(query: string): Promise<string[]> {
  const found = await promql.getLinter().promQL()({
    state: stateOf(withoutExtremes(query)),
  } as never);
  return found.map(({ message }) => message);
}

async function offeredAfter(text: string): Promise<string[]> {
  const context = new CompletionContext(stateOf(text), text.length, true);
  const result = await promql.getComplete().promQL(context as never);
  return result?.options.map(({ label }) => label) ?? [];
}

test("the linter accepts the syntax of Prometheus 3.14", async () => {
  for (const query of [
    "rate(m[5m] anchored) + m smoothed",
    "a + on (b) group_left () fill_left(0) fill_right(1) c",
    "h </ 1 >/ 0.5",
    "rate(m[max_of(step(), 1m) * 2] offset range())",
    'histogram_quantiles(h, "q", 0.5, 0.9)',
    "min_of(end() - start(), max_of(range(), scalar(sum by (a, b) (m{c=')', d='1'}))))",
  ]) {
    assert.deepEqual(await problemsOf(query), [], query);
  }
  assert.notDeepEqual(await problemsOf("rate(m)"), []);
});

test("completion offers every function but two", async () => {
  const offered = await offeredAfter("a");
  assert.deepEqual(
    FUNCTION_NAMES.filter((name) => !offered.includes(name)),
    // language.ts adds them.
    ["max_of", "min_of"],
  );
});

test("completion offers two functions that Muninn lacks", async () => {
  const context = new CompletionContext(stateOf("a"), 1, true);
  const { options = [] } = (await promql.getComplete().promQL(context as never)) ?? {};
  const functions = options.filter(({ detail }) => detail === "function").map(({ label }) => label);
  // language.ts removes them.
  assert.deepEqual(
    [...new Set(functions).difference(new Set(FUNCTION_NAMES))],
    ["integral", "start_timestamp"],
  );
});
