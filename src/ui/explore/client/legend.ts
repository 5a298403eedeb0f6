/** Names, colours and values of the lines. A click shows one line alone; with Ctrl or Shift it hides or shows that line. */
import { element } from "./dom.ts";
import { formatValue } from "./numbers.ts";
import type { Line } from "./pointed-value.ts";

type Column = readonly (number | null)[];

interface Entry {
  readonly line: Line;
  readonly button: HTMLButtonElement;
  readonly value: HTMLElement;
}

export class Legend {
  readonly element = element("ul", { className: "series" });
  readonly #onChange: (hidden: ReadonlySet<string>) => void;
  #entries: readonly Entry[] = [];
  #columns: readonly Column[] = [];

  constructor(onChange: (hidden: ReadonlySet<string>) => void) {
    this.#onChange = onChange;
    this.element.ariaLabel = "Series";
  }

  /** Entries stay, with focus and all, as long as the lines are the same. */
  show(lines: readonly Line[], columns: readonly Column[]): void {
    const isSame =
      lines.length === this.#entries.length &&
      lines.every(({ text, allLabels, colour, isShown }, index) => {
        const shown = this.#entries[index]?.line;
        const isSameSeries = shown?.text === text && shown.allLabels === allLabels;
        return isSameSeries && shown.colour === colour && this.#isShown(index) === isShown;
      });
    if (!isSame) {
      this.#entries = lines.map((line) => this.#entry(line));
      this.element.replaceChildren(...this.#entries.map(({ button }) => element("li", {}, button)));
    }
    this.#columns = columns;
    this.showValuesAt(undefined);
  }

  #entry(line: Line): Entry {
    const { text, allLabels, colour, isShown } = line;
    const swatch = element("span", { className: "swatch" });
    swatch.style.background = colour;
    const name = element("span", { className: "name", textContent: text });
    const value = element("span", { className: "value" });
    const button = element("button", { type: "button" }, swatch, name, value);
    button.title = `${allLabels}\nClick: only this one. Ctrl or Shift and click: hide or show it.`;
    button.ariaPressed = String(isShown);
    button.addEventListener("click", (event) =>
      this.#choose(text, event.ctrlKey || event.metaKey || event.shiftKey),
    );
    return { line, button, value };
  }

  /** Undefined: the values at the end of the range, which a series that ended does not have. */
  showValuesAt(index: number | undefined): void {
    for (const [at, { value: cell }] of this.#entries.entries()) {
      const column = this.#columns[at] ?? [];
      const value = column.at(index ?? -1);
      cell.textContent = typeof value === "number" ? formatValue(value) : "–";
    }
  }

  #choose(text: string, isToggle: boolean): void {
    const texts = this.#entries.map(({ line }) => line.text);
    const hidden = new Set(texts.filter((_, index) => !this.#isShown(index)));
    const others = texts.filter((other) => other !== text);
    const isAlone = !hidden.has(text) && others.every((other) => hidden.has(other));
    if (isToggle) {
      if (!hidden.delete(text)) hidden.add(text);
    } else {
      hidden.clear();
      if (!isAlone) for (const other of others) hidden.add(other);
    }
    for (const { line, button } of this.#entries) {
      button.ariaPressed = String(!hidden.has(line.text));
    }
    this.#onChange(hidden);
  }

  #isShown(index: number): boolean {
    return this.#entries[index]?.button.ariaPressed === "true";
  }
}
