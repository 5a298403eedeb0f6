/**
 * Bars on a time line: time goes to the right, one lane below the other, and what overlaps in a lane lies in rows of its own. Places are
 * parts of the width, so that the drawing fits every screen and its text stays as large as that of the page.
 */
import { type BlockRange, inclusive, overlaps } from "../../base/time-range.ts";
import { formatCount } from "../format.ts";
import { type Html, html } from "../html.ts";
import { inRows, type Placed } from "./time-lanes.ts";
import { ticksOf } from "./time-window.ts";

export interface Lane {
  readonly key: string;
  readonly title: string;
  readonly note: string;
  readonly bars: readonly Bar[];
}

export interface Bar extends BlockRange {
  /** Rows of tables with the same key light up with it. */
  readonly key: string;
  /** Asked only of those that are drawn. */
  look(): BarLook;
}

export interface BarLook {
  /** Classes of blocks-style.ts. */
  readonly tone: string;
  /** Inside of it, if there is room. */
  readonly text: string;
  /** Lines. */
  readonly description: string;
  /** Where a click leads. */
  readonly href?: string;
  readonly isChosen?: boolean;
}

const TITLE_HEIGHT = 24;
const LANE_GAP = 12;
const AXIS_HEIGHT = 22;
const ROWS_MAX = 40;
/** In a lane. More cannot be told apart, and would make the page slow. */
const BARS_MAX = 1500;
/** Parts of the width. */
const NARROWEST = 0.0015;
const TEXT_WIDTH = 0.075;
const GAP_WIDTH = 0.004;

export function timeLine(lanes: readonly Lane[], window: BlockRange, label: string): Html {
  let top = 0;
  const drawn = lanes.map((lane) => {
    const { height, content } = drawLane(lane, window, top);
    top += height;
    return content;
  });
  const ticks = ticksOf(window);
  return html`<svg class="times" width="100%" height="${top + AXIS_HEIGHT}" role="group" aria-label="${label}">
${HATCHES}${ticks.map(({ timeMs, text }) => {
  const at = partOf(timeMs, window);
  const x = percent(at);
  const anchor = at < 0.04 ? "start" : at > 0.96 ? "end" : "middle";
  return html`<line class="tick" x1="${x}" x2="${x}" y1="0" y2="${top}"/><text class="tick" x="${x}" y="${top + 15}" text-anchor="${anchor}">${text}</text>
`;
})}${drawn}</svg>`;
}

/** So that what a bar means does not hang on its colour. */
const HATCHES = html`<defs><pattern id="leaving-block" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><rect width="2.5" height="6" class="stripe"/></pattern></defs>`;

function drawLane(lane: Lane, window: BlockRange, top: number): { height: number; content: Html } {
  const seen = lane.bars.filter((bar) => overlaps(inclusive(bar), inclusive(window)));
  const latest = seen.toSorted((left, right) => left.minTimeMs - right.minTimeMs).slice(-BARS_MAX);
  const placed = inRows(latest, (bar) => bar);
  const rows = placed.reduce((most, { row }) => Math.max(most, row + 1), 1);
  const shown = placed.filter(({ row }) => row < ROWS_MAX);
  const hidden = seen.length - shown.length;
  const pitch = rows <= 4 ? 20 : rows <= 10 ? 11 : 6;
  const note =
    hidden === 0 ? lane.note : `${lane.note}; ${formatCount(hidden)} more than can be drawn`;
  const height = TITLE_HEIGHT + Math.min(rows, ROWS_MAX) * pitch + LANE_GAP;
  return {
    height,
    content: html`<g data-key="${lane.key}"><text class="lane" y="${top + 15}">${lane.title} <tspan class="note">${note}</tspan></text>
${shown.map((one) => drawBar(one, window, { top: top + TITLE_HEIGHT, pitch }))}</g>
`,
  };
}

interface Place {
  readonly top: number;
  readonly pitch: number;
}

function drawBar({ item, row }: Placed<Bar>, window: BlockRange, { top, pitch }: Place): Html {
  const from = Math.max(0, partOf(item.minTimeMs, window));
  const to = Math.min(1, partOf(item.maxTimeMs, window));
  const width = Math.max(NARROWEST, to - from);
  const y = top + row * pitch;
  const height = pitch - (pitch > 6 ? 2 : 1);
  const place = html`x="${percent(from)}" y="${y}" width="${percent(width)}" height="${height}"`;
  const look = item.look();
  const isHatched = look.tone.split(" ").includes("leaving-block");
  const content = html`<title>${look.description}</title><rect class="${look.tone}${width > GAP_WIDTH ? " apart" : ""}" ${place}/>${
    isHatched ? html`<rect fill="url(#leaving-block)" ${place}/>` : undefined
  }${
    width >= TEXT_WIDTH && pitch >= 20
      ? html`<text x="${percent(from + width / 2)}" y="${y + 13}">${look.text}</text>`
      : undefined
  }`;
  // Whoever uses the keyboard has the same links in the table.
  return look.href === undefined
    ? html`<g class="bar" data-key="${item.key}" data-block="${item.key}">${content}</g>
`
    : html`<a class="bar"${look.isChosen === true ? html` aria-current="true"` : undefined} data-key="${item.key}" data-block="${item.key}" href="${look.href}" tabindex="-1" data-stay>${content}</a>
`;
}

function partOf(timeMs: number, { minTimeMs, maxTimeMs }: BlockRange): number {
  return (timeMs - minTimeMs) / (maxTimeMs - minTimeMs);
}

function percent(part: number): string {
  return `${(part * 100).toFixed(2)}%`;
}
