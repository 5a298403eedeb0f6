import { compareText } from "../../base/text-order.ts";
import { position } from "../syntax/syntax-error.ts";
import { mergeMonotonicityInfos } from "./monotonicity-info.ts";

export interface Note {
  readonly kind: "warning" | "info";
  readonly message: string;
  /** Offset into the query, or `NOWHERE`. */
  readonly from: number;
}

/** Prometheus does not know where a subquery stands, and says that it is at the beginning. */
export const NOWHERE = -1;

/** More of a kind are only counted, as in Prometheus' API. */
const SHOWN_MAX = 10;

/**
 * Warnings and infos of a query, with the place in the query that they are about. What is true of several places is said once, of the last of
 * them, as in Prometheus.
 */
export class Annotations {
  readonly #query: string;
  readonly #notes = { warning: new Map<string, Note>(), info: new Map<string, Note>() };
  readonly #listeners = new Set<Note[]>();

  constructor(query: string) {
    this.#query = query;
  }

  warn(message: string, at: { readonly from: number }): void {
    this.add({ kind: "warning", message, from: at.from });
  }

  tolerate(error: string, at: { readonly from: number }): void {
    this.warn(`Prometheus 3.14 rejects this query: ${error}`, at);
  }

  inform(message: string, at: { readonly from: number }): void {
    this.add({ kind: "info", message, from: at.from });
  }

  add(note: Note): void {
    this.#notes[note.kind].set(note.message, note);
    for (const heard of this.#listeners) heard.push(note);
  }

  /** What is said while `run` runs, also if it was said before. */
  overhear(run: () => void): readonly Note[] {
    const heard: Note[] = [];
    this.#listeners.add(heard);
    run();
    this.#listeners.delete(heard);
    return heard;
  }

  warnings(): string[] {
    return this.#texts("warning");
  }

  infos(): string[] {
    return this.#texts("info");
  }

  #texts(kind: Note["kind"]): string[] {
    return [...this.#notes[kind].values()].map(
      ({ message, from }) =>
        `PromQL ${kind}: ${message} (${position(this.#query, Math.max(0, from))})`,
    );
  }
}

interface Place {
  readonly line: number;
  readonly column: number;
}

/**
 * What was said about a query, or about pieces of it, as it is told: each message once, of its last place, in the order of places. Prometheus
 * has them in no order. Other texts come first.
 */
export function toldNotes(texts: readonly string[]): string[] {
  const others = new Set<string>();
  const placed = new Map<string, Place>();
  for (const text of mergeMonotonicityInfos(texts)) {
    const found = /^(PromQL .*) \((\d+):(\d+)\)$/s.exec(text);
    if (found === null) {
      others.add(text);
      continue;
    }
    const message = found[1] as string;
    const place = { line: Number(found[2]), column: Number(found[3]) };
    const before = placed.get(message);
    if (before === undefined || comparePlaces(before, place) < 0) placed.set(message, place);
  }
  const notes = [...placed].sort(
    ([left, leftPlace], [right, rightPlace]) =>
      comparePlaces(leftPlace, rightPlace) || compareText(left, right),
  );
  const shown = notes
    .slice(0, SHOWN_MAX)
    .map(([message, { line, column }]) => `${message} (${line}:${column})`);
  return [...others, ...shown, ...omitted(notes)];
}

function comparePlaces(left: Place, right: Place): number {
  return left.line - right.line || left.column - right.column;
}

function omitted(notes: readonly (readonly [message: string, place: Place])[]): string[] {
  const count = notes.length - SHOWN_MAX;
  if (count <= 0) return [];
  const kind = notes[0]?.[0].startsWith("PromQL warning") === true ? "warning" : "info";
  return [`${count} more ${kind} annotations omitted`];
}
