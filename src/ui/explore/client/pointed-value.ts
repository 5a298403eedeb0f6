/** A small label beside the pointer: the time, and the nearest line with its value there. */

import { element } from "./dom.ts";
import type { GraphData } from "./graph-data.ts";
import { formatValue } from "./numbers.ts";
import { timeText } from "./time-texts.ts";

/** So that the pointer does not cover it. */
const DISTANCE_PX = 14;

export class PointedValue {
  readonly element = element("div", { className: "pointed", hidden: true });
  #data: GraphData = { times: [], values: [] };
  #lines: readonly Line[] = [];
  #chosen = -1;

  prepare(data: GraphData, lines: readonly Line[]): void {
    this.#data = data;
    this.#lines = lines;
  }

  /** -1: no line is near. */
  chooseLine(index: number): void {
    this.#chosen = index;
  }

  /** `index`: on the time axis. `place`: of the pointer, in pixels, and how wide the graph is. */
  show(index: number, { left, top, width }: { left: number; top: number; width: number }): void {
    const timeS = this.#data.times[index];
    this.element.hidden = timeS === undefined || left < 0;
    if (timeS === undefined) return;
    this.element.replaceChildren(element("div", { textContent: timeText(timeS * 1000) }));
    const line = this.#lines[this.#chosen];
    const value = this.#data.values[this.#chosen]?.[index] ?? null;
    if (line !== undefined && value !== null) {
      const text = element("b", { textContent: formatValue(value, 6) });
      text.style.color = line.colour;
      this.element.append(text, element("div", { textContent: line.text }));
    }
    const isRight = left > width / 2;
    const x = isRight ? `calc(${left - DISTANCE_PX}px - 100%)` : `${left + DISTANCE_PX}px`;
    this.element.style.transform = `translate(${x}, ${Math.max(0, top - DISTANCE_PX)}px)`;
  }
}

export interface Line {
  /** What makes it different from the others. */
  readonly text: string;
  readonly allLabels: string;
  readonly colour: string;
  readonly isShown: boolean;
}
