/** The fields below the query box: they show the state of the page and say when a person changed them. */

import { formatDuration } from "../../../base/duration.ts";
import { part } from "./dom.ts";
import { parseDuration } from "./durations.ts";
import type { PageState } from "./page-state.ts";
import { between, boundsOf, type TimeRange } from "./time-range.ts";
import { localInputText } from "./time-texts.ts";

type Chosen = Pick<PageState, "tenant" | "range" | "stepMs" | "refreshMs">;

/** Value of the option that shows the fields for start and end. */
const BETWEEN = "between";

export class Controls {
  readonly #tenant = part("tenant", HTMLInputElement);
  readonly #tenants = part("tenants", HTMLDataListElement);
  readonly #range = part("range", HTMLSelectElement);
  readonly #between = part("between", HTMLElement);
  readonly #start = part("start", HTMLInputElement);
  readonly #end = part("end", HTMLInputElement);
  readonly #step = part("step", HTMLInputElement);
  readonly #refresh = part("refresh", HTMLSelectElement);

  constructor(onChange: (chosen: Chosen) => void) {
    const changed = (): void => onChange(this.#chosen());
    this.#range.addEventListener("change", () => {
      // Start and end begin as what is shown, and nothing is asked before they change.
      if (this.#range.value === BETWEEN) this.#showBounds(this.#rangeBefore);
      else changed();
    });
    for (const field of [this.#tenant, this.#start, this.#end, this.#step, this.#refresh]) {
      field.addEventListener("change", changed);
    }
  }

  #rangeBefore: TimeRange = { kind: "last", lengthMs: 0 };

  show({ tenant, range, stepMs, refreshMs }: Chosen): void {
    this.#rangeBefore = range;
    this.#tenant.value = tenant;
    this.#step.value = stepMs === undefined ? "" : formatDuration(stepMs);
    choose(this.#refresh, refreshMs === 0 ? "" : formatDuration(refreshMs), "Every ");
    if (range.kind === "between") {
      this.#range.value = BETWEEN;
      this.#showBounds(range);
    } else {
      choose(this.#range, formatDuration(range.lengthMs), "Last ");
      this.#between.hidden = true;
    }
  }

  /** The step in use where none is chosen. */
  showStep(stepMs: number): void {
    this.#step.placeholder = `auto: ${formatDuration(stepMs)}`;
  }

  offerTenants(names: readonly string[]): void {
    this.#tenants.replaceChildren(...names.map((name) => new Option(name, name)));
  }

  #showBounds(range: TimeRange): void {
    const { startMs, endMs } = boundsOf(range, Date.now());
    this.#between.hidden = false;
    this.#start.value = localInputText(startMs);
    this.#end.value = localInputText(endMs);
  }

  #chosen(): Chosen {
    return {
      tenant: this.#tenant.value.trim(),
      range: this.#chosenRange(),
      stepMs: parseDuration(this.#step.value),
      refreshMs: parseDuration(this.#refresh.value) ?? 0,
    };
  }

  #chosenRange(): TimeRange {
    const lengthMs = parseDuration(this.#range.value);
    if (lengthMs !== undefined) return { kind: "last", lengthMs };
    const [startMs, endMs] = [Date.parse(this.#start.value), Date.parse(this.#end.value)];
    const isWhole = Number.isFinite(startMs) && Number.isFinite(endMs);
    return isWhole ? between(startMs, endMs) : this.#rangeBefore;
  }
}

/** An address may hold what the list does not offer. */
function choose(list: HTMLSelectElement, value: string, before: string): void {
  const isOffered = [...list.options].some((option) => option.value === value);
  if (!isOffered) list.add(new Option(before + value, value));
  list.value = value;
}
