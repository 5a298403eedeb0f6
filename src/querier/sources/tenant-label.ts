/**
 * Makes room for the `__tenant_id__` that federation adds. A stored one is shown as `original___tenant_id__`, as in Mimir,
 * and a stored `original___tenant_id__` gets the prefix once more, so series that differ never become equal.
 */

import { compareText } from "../../base/text-order.ts";
import { inSteps, perform, type Work } from "../../base/work.ts";
import { TENANT_LABEL } from "../../model/label-policy.ts";
import { type Labels, withLabels } from "../../model/labels.ts";
import type { Matcher } from "../../model/matchers.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { type SeriesStore, withExternalLabels } from "../../storage/external-labels.ts";
import { storedRequest as withoutExternal } from "../../storage/external-matchers.ts";
import { withEveryLabel } from "../../storage/merge-answers.ts";
import type { MatchRequest } from "../../storage/queryable.ts";
import { SymbolTexts } from "../../storage/symbol-texts.ts";

const PREFIX = "original_";
const RENAMED = /^(?:original_)*__tenant_id__$/;
const STEP_SERIES = 1024;

export function withTenantLabel(store: SeriesStore, tenant: string): SeriesStore {
  const renamed: SeriesStore = {
    select: async (request) => {
      const matchers = storedMatchers(request.matchers);
      const set = await store.select({ ...withEveryLabel(request), matchers });
      return await perform(withShownNames(set), request.budget);
    },
    // Renaming changes which names come first, so the caller applies the limit.
    labelNames: async (request) => {
      const names = await store.labelNames({ ...storedRequest(request), limit: 0 });
      return names.map(shownName).sort(compareText);
    },
    labelValues: (name, request) => store.labelValues(storedName(name), storedRequest(request)),
    series: async (request) =>
      await perform(withShownNames(await store.series(storedRequest(request))), request.budget),
  };
  return withExternalLabels(renamed, { [TENANT_LABEL]: tenant }, () => false);
}

/** One tenant's part of a federated request; undefined if the matchers exclude the tenant. */
export function requestOfTenant<Request extends MatchRequest>(
  request: Request,
  tenant: string,
): Request | undefined {
  const left = withoutExternal(request, { [TENANT_LABEL]: tenant }, () => false);
  return left && storedRequest(left);
}

export function labelsOfTenant(stored: Labels, tenant: string): Labels {
  const shown = stored.map(({ name, value }) => ({ name: shownName(name), value }));
  return withLabels(shown, { [TENANT_LABEL]: tenant });
}

function shownName(stored: string): string {
  return RENAMED.test(stored) ? PREFIX + stored : stored;
}

/** Never given `__tenant_id__` itself, which is answered without the store. */
function storedName(shown: string): string {
  return RENAMED.test(shown) ? shown.slice(PREFIX.length) : shown;
}

function storedMatchers(matchers: readonly Matcher[]): Matcher[] {
  return matchers.map((matcher) => ({ ...matcher, name: storedName(matcher.name) }));
}

function storedRequest<Request extends MatchRequest>(request: Request): Request {
  return { ...request, matcherSets: request.matcherSets.map(storedMatchers) };
}

function* withShownNames(set: EncodedSeriesSet): Work<EncodedSeriesSet> {
  const symbols = new SymbolTexts(set);
  const { labelOffsets, seriesCount } = set;
  const symbolCount = set.symbolOffsets.length - 1;
  /** By stored symbol. A new name gets a new symbol, because values may share the old one. */
  const shown = new Map<number, { readonly text: string; readonly symbol: number }>();
  const added: string[] = [];
  yield* inSteps(seriesCount, STEP_SERIES, (from, to) => {
    for (let i = labelOffsets[from] as number; i < (labelOffsets[to] as number); i++) {
      const symbol = set.labels[2 * i] as number;
      if (shown.has(symbol)) continue;
      const stored = symbols.text(symbol);
      const text = shownName(stored);
      shown.set(symbol, { text, symbol: text === stored ? symbol : symbolCount + added.length });
      if (text !== stored) added.push(text);
    }
  });
  if (added.length === 0) return set;
  yield set.labels.byteLength + set.symbolBytes.length;
  const labels = new Uint32Array(set.labels.length);
  yield* inSteps(seriesCount, STEP_SERIES, (from, to) => {
    for (let series = from; series < to; series++) {
      const first = labelOffsets[series] as number;
      const pairs = Array.from(
        { length: (labelOffsets[series + 1] as number) - first },
        (_, i) => ({
          name: shown.get(set.labels[2 * (first + i)] as number)!,
          value: set.labels[2 * (first + i) + 1] as number,
        }),
      );
      pairs.sort((left, right) => compareText(left.name.text, right.name.text));
      labels.set(
        pairs.flatMap(({ name, value }) => [name.symbol, value]),
        2 * first,
      );
    }
  });
  return { ...set, ...symbols.with(added), labels };
}
