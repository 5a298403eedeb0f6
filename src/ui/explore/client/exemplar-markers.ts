/** Exemplars as markers over a plot. Pointing at one, or giving it the focus, shows its labels and a link to its trace. */
import type uPlot from "uplot";
import { formatCount } from "../../format.ts";
import { element, setChildren } from "./dom.ts";
import { type Marker, traceLink } from "./exemplars.ts";
import { seriesText } from "./labels.ts";
import { parseValue, roundedText } from "./numbers.ts";
import { timeText } from "./time-texts.ts";

/** The plot is divided into squares of this size, each with at most one marker. That bounds their number. */
const SQUARE_PX = 24;
const ARROWS: Readonly<Record<string, number>> = { ArrowLeft: -1, ArrowRight: 1 };

interface Placed {
  readonly marker: Marker;
  readonly left: number;
  readonly top: number;
  readonly isOffAxis: boolean;
}

export class ExemplarMarkers {
  readonly #layer = element("div", { className: "exemplars" });
  readonly #note = element("p", { className: "soft exemplar-count" });
  /** Holds the plot too, but beside the markers: what is inside an image is hidden from screen readers. */
  readonly element: HTMLElement;
  readonly #traceUrl: string;
  /** Largest first. */
  #markers: readonly Marker[] = [];
  /** By `keyOf`. They outlast a refresh, so that an opened one stays open. */
  #shown = new Map<string, HTMLElement>();
  #plot: uPlot | undefined;
  #positionOf = (value: number): number => value;

  constructor(canvas: HTMLElement, traceUrl: string) {
    this.#traceUrl = traceUrl;
    this.element = element("div", { className: "marked" }, canvas, this.#layer, this.#note);
    this.#layer.addEventListener("keydown", (event) => this.#move(event));
  }

  show(markers: readonly Marker[]): void {
    this.#markers = markers.toSorted((a, b) => parseValue(b.value) - parseValue(a.value) || 0);
    this.#place();
  }

  /** For the plot's `draw` hook. `positionOf`: from a value to the plot's vertical scale. */
  follow(plot: uPlot, positionOf = this.#positionOf): void {
    this.#plot = plot;
    this.#positionOf = positionOf;
    this.#place();
  }

  #place(): void {
    if (this.#plot === undefined) return;
    const { left, top, width, height } = this.#plot.over.style;
    Object.assign(this.#layer.style, { left, top, width, height });
    const { count, placed } = this.#thinned(this.#plot);
    const before = this.#shown;
    this.#shown = new Map();
    for (const { marker, left, top, isOffAxis } of placed) {
      const key = keyOf(marker);
      const shown = before.get(key) ?? this.#element(marker);
      Object.assign(shown.style, { left: `${left}px`, top: `${top}px`, color: marker.colour });
      shown.classList.toggle("off-axis", isOffAxis);
      // The card opens towards the middle, and no wider than there is room.
      const share = left / Number.parseFloat(width);
      shown.style.setProperty("--share", String(share));
      shown.style.setProperty("--room", width);
      this.#shown.set(key, shown);
    }
    setChildren(this.#layer, [...this.#shown.values()]);
    // One stop for Tab; the arrow keys lead to the others.
    for (const [at, button] of this.#buttons().entries()) button.tabIndex = at === 0 ? 0 : -1;
    this.#note.hidden = placed.length === count;
    this.#note.textContent = `${formatCount(placed.length)} of ${formatCount(count)} exemplars are marked: the largest of each spot. Zoom in for the others.`;
  }

  /** By time. A value beyond the axis stands at its edge, hollow: an exemplar's unit need not be the graph's. */
  #thinned(plot: uPlot): { count: number; placed: Placed[] } {
    const { min = 0, max = 0 } = plot.scales["x"] ?? {};
    const heightPx = Number.parseFloat(plot.over.style.height);
    const inRange = this.#markers.filter(({ timestamp }) => min <= timestamp && timestamp <= max);
    const open = [...this.#shown].find(([, one]) => one.matches(":hover, :focus-within"))?.[0];
    const opened = open === undefined ? [] : inRange.filter((marker) => keyOf(marker) === open);
    const squares = new Map<string, Placed>();
    for (const marker of [...opened, ...inRange]) {
      const left = plot.valToPos(marker.timestamp, "x");
      const position = plot.valToPos(this.#positionOf(parseValue(marker.value)), "y");
      const top = Math.max(0, Math.min(heightPx, position)) || 0;
      const square = `${Math.floor(left / SQUARE_PX)} ${Math.floor(top / SQUARE_PX)}`;
      if (!squares.has(square))
        squares.set(square, { marker, left, top, isOffAxis: top !== position });
    }
    return { count: inRange.length, placed: [...squares.values()].sort((a, b) => a.left - b.left) };
  }

  #element({ labels, seriesLabels, timestamp, value }: Marker): HTMLElement {
    const [time, shownValue] = [timeText(timestamp * 1000), roundedText(value)];
    const button = element("button", { type: "button" });
    button.ariaLabel = `Exemplar ${shownValue} at ${time}`;
    const card = element(
      "div",
      { className: "exemplar-card" },
      element("div", {}, `Exemplar, ${time}`),
      element("b", {}, shownValue),
      ...Object.entries(labels).map(([name, text]) => element("code", {}, `${name}: ${text}`)),
      element("div", { className: "soft" }, seriesText(seriesLabels)),
    );
    // A click into the card, to copy an ID, keeps it open.
    card.tabIndex = -1;
    const href = traceLink(this.#traceUrl, labels);
    if (href !== undefined) {
      const link = element("a", { href }, "Open the trace");
      card.append(Object.assign(link, { target: "_blank", rel: "noreferrer" }));
    }
    return element("div", { className: "exemplar" }, button, card);
  }

  #buttons(): HTMLButtonElement[] {
    return Array.from(this.#layer.querySelectorAll("button"));
  }

  #move({ key, target }: KeyboardEvent): void {
    if (key === "Escape") (target as HTMLElement).blur();
    const buttons = this.#buttons();
    const at = buttons.indexOf(target as HTMLButtonElement);
    if (at >= 0) buttons[at + (ARROWS[key] ?? Number.NaN)]?.focus();
  }
}

function keyOf({ seriesLabels, labels, timestamp, value }: Marker): string {
  return JSON.stringify([timestamp, value, labels, seriesLabels]);
}
