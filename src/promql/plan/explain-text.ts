/** A plan as lines: the operators as a tree, then what is read. */
import { maxOf } from "../../base/arrays.ts";
import type { ExplainedNode, ExplainedPlan, ExplainedRead } from "./explain.ts";

interface Line {
  readonly text: string;
  readonly notes: readonly string[];
}

/** Notes stand in a column of their own, behind the longest line but not further out than this. */
const NOTES_COLUMN_MAX = 60;

export function explainText({ tree, reads, start, end, step, steps }: ExplainedPlan): string {
  const times =
    step === undefined ? `at ${start}` : `${steps} steps from ${start} to ${end}, every ${step}`;
  const lines: Line[] = [];
  addNode(lines, tree, steps, "", "");
  const longest = maxOf(lines.map(({ text }) => text.length));
  const column = Math.min(longest, NOTES_COLUMN_MAX);
  const body = lines.map(({ text, notes }) =>
    notes.length === 0 ? text : `${text.padEnd(column)}  ${notes.join(", ")}`,
  );
  return [times, "", ...body, "", ...reads.map(readText)].join("\n").trimEnd();
}

function addNode(
  lines: Line[],
  node: ExplainedNode,
  stepsAbove: number,
  first: string,
  rest: string,
): void {
  lines.push({ text: first + node.operator, notes: notesOf(node, stepsAbove) });
  const { inputs = [], steps } = node;
  inputs.forEach((input, i) => {
    const isLast = i === inputs.length - 1;
    const below = rest + (isLast ? "   " : "│  ");
    addNode(lines, input, steps, rest + (isLast ? "└─ " : "├─ "), below);
  });
}

function notesOf(node: ExplainedNode, stepsAbove: number): string[] {
  const { steps, once, holds, read, keeps, repeats } = node;
  const notes: string[] = [];
  if (read !== undefined) notes.push(`read ${read}`);
  if (holds === "groups") notes.push("holds a row for each group");
  if (holds === "series") notes.push("holds all series");
  if (keeps !== undefined) notes.push(`kept as result ${keeps}`);
  if (repeats !== undefined) notes.push(`result ${repeats} again`);
  if (once) notes.push("once for all steps");
  else if (steps !== stepsAbove) notes.push(`${steps} steps`);
  return notes;
}

function readText({ selector, start, end, labels, resolution }: ExplainedRead, i: number): string {
  const wanted = labels?.length === 0 ? "none" : labels?.join(", ");
  const notes = [
    `${start} to ${end}`,
    wanted === undefined ? "all labels" : `labels: ${wanted}`,
    resolution === "raw" ? "raw samples" : `downsampled to ${resolution} at most`,
  ];
  return `read ${i + 1}: ${selector}\n   ${notes.join("; ")}`;
}
