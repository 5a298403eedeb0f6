/** The fields beside the queries: they show the state of the page, and say when a person has finished changing them. */

import { formatDuration } from "../../../base/duration.ts";
import { part } from "./dom.ts";
import { parseDuration } from "./durations.ts";
import type { PageState } from "./page-state.ts";
import { between, boundsOf, type TimeRange } from "./time-range.ts";
import { localInputText } from "./time-texts.ts";

type Chosen = Pick<PageState, "tenant" | "range" | "stepMs" | "refreshMs" | "showsExemplars">;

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
  readonly #exemplars = part("exemplars", HTMLInputElement);
  #shownRange: TimeRange = { kind: "last", lengthMs: 0 };
  /** Start or end differ from what `show` wrote. */
  #areBoundsEdited = false;

  constructor(onChange: () => void) {
    this.#range.addEventListener("change", () => {
      // Start and end begin as what is shown, and nothing is asked before they change.
      if (this.#range.value === BETWEEN) this.#showBounds(this.#shownRange);
      else onChange();
    });
    for (const field of [this.#tenant, this.#step, this.#refresh, this.#exemplars]) {
      field.addEventListener("change", onChange);
    }
    // A date field reports a change at every key, and the two make sense only together.
    this.#between.addEventListener("input", () => {
      this.#areBoundsEdited = true;
    });
    this.#between.addEventListener("focusout", ({ relatedTarget }) => {
      const isLeft = document.hasFocus() && !this.#between.contains(relatedTarget as Node | null);
      if (isLeft && this.#areBoundsEdited) onChange();
    });
  }

  show({ tenant, range, stepMs, refreshMs, showsExemplars }: Chosen): void {
    this.#shownRange = range;
    this.#tenant.value = tenant;
    this.#exemplars.checked = showsExemplars;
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

  /** Leaves a name that is being typed. */
  replaceTenant(before: string, tenant: string): void {
    if (this.#tenant.value === before) this.#tenant.value = tenant;
  }

  offerTenants(names: readonly string[]): void {
    this.#tenants.replaceChildren(...names.map((name) => new Option(name, name)));
  }

  #showBounds(range: TimeRange): void {
    const { startMs, endMs } = boundsOf(range, Date.now());
    this.#between.hidden = false;
    this.#areBoundsEdited = false;
    this.#start.value = localInputText(startMs);
    this.#end.value = localInputText(endMs);
  }

  /** Throws if a field makes no sense; its text stays for the user to correct. `range`: in place of the fields'. */
  chosen(range = this.#chosenRange()): Chosen {
    const step = this.#step.value.trim();
    const stepMs = parseDuration(step);
    if (step !== "" && stepMs === undefined) {
      throw new Error(
        `The step "${step}" is not a duration. Write it like 30s, 5m or 1h30m, or leave it empty.`,
      );
    }
    return {
      tenant: this.#tenant.value.trim(),
      range,
      stepMs,
      refreshMs: parseDuration(this.#refresh.value) ?? 0,
      showsExemplars: this.#exemplars.checked,
    };
  }

  #chosenRange(): TimeRange {
    const lengthMs = parseDuration(this.#range.value);
    if (lengthMs !== undefined) return { kind: "last", lengthMs };
    // The fields cannot tell the two hours apart that share a local time in autumn.
    if (!this.#areBoundsEdited && this.#shownRange.kind === "between") return this.#shownRange;
    const [startMs, endMs] = [timeOf(this.#start, "From"), timeOf(this.#end, "to")];
    if (endMs < startMs) throw new Error('The time in "to" is before the one in "From".');
    return between(startMs, endMs);
  }
}

function timeOf({ value }: HTMLInputElement, name: string): number {
  const timeMs = Date.parse(value);
  if (Number.isNaN(timeMs)) throw new Error(`"${name}" needs a complete, valid date and time.`);
  return timeMs;
}

/** An address may hold what the list does not offer. */
function choose(list: HTMLSelectElement, value: string, before: string): void {
  const isOffered = [...list.options].some((option) => option.value === value);
  if (!isOffered) list.add(new Option(before + value, value));
  list.value = value;
}
