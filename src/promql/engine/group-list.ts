import type { GroupRows } from "../../kernel/host/row-kernel.ts";
import { finishGroup, type Group, type GroupOp, newGroupRows } from "./group.ts";
import type { LabelSet } from "./label-table.ts";
import { copyRow, newRow } from "./rows.ts";
import type { Emit } from "./series.ts";

/** A page has at most so many steps, unless it has a single row. */
const PAGE_STEPS = 1024;
/** A row that has its page to itself is copied to the kernel faster. */
const OWN_PAGE_STEPS_MIN = 256;

/** The groups of an aggregation. Their rows lie one after the other in pages; a group becomes an object only on demand. */
export class GroupList {
  readonly labels: LabelSet[] = [];
  readonly dropNames: boolean[] = [];
  readonly #op: GroupOp;
  readonly #steps: number;
  /** A page has 2 ** shift rows. */
  readonly #shift: number;
  readonly #pages: GroupRows[] = [];
  readonly #objects = new Map<number, Group>();

  constructor(op: GroupOp, steps: number) {
    this.#op = op;
    this.#steps = steps;
    this.#shift = steps >= OWN_PAGE_STEPS_MIN ? 0 : Math.floor(Math.log2(PAGE_STEPS / steps));
  }

  static of(op: GroupOp, steps: number, groups: readonly Group[]): GroupList {
    const list = new GroupList(op, steps);
    for (const [index, group] of groups.entries()) {
      list.add(group.labels, group.dropName);
      const own = list.group(index);
      for (const name of ["values", "present", "second", "counts", "incremental"] as const) {
        own[name].set(group[name]);
      }
      own.histograms = group.histograms;
    }
    return list;
  }

  get length(): number {
    return this.labels.length;
  }

  add(labels: LabelSet, dropName: boolean): void {
    if (this.offsetOf(this.length) === 0) {
      this.#pages.push(newGroupRows(this.#op, this.#steps * 2 ** this.#shift));
    }
    this.labels.push(labels);
    this.dropNames.push(dropName);
  }

  pageOf(index: number): GroupRows {
    return this.#pages[index >>> this.#shift]!;
  }

  offsetOf(index: number): number {
    return (index & ((1 << this.#shift) - 1)) * this.#steps;
  }

  /** Always the same object, whose rows are views of the page. It keeps the group's histograms. */
  group(index: number): Group {
    let group = this.#objects.get(index);
    if (group !== undefined) return group;
    const page = this.pageOf(index);
    const from = this.offsetOf(index);
    const to = from + this.#steps;
    group = {
      labels: this.labels[index]!,
      dropName: this.dropNames[index]!,
      values: page.values.subarray(from, to),
      present: page.present.subarray(from, to),
      second: page.second.subarray(from, to),
      counts: page.counts.subarray(from, to),
      incremental: page.incremental.subarray(from, to),
    };
    this.#objects.set(index, group);
    return group;
  }

  toGroups(): Group[] {
    return this.dropNames.map((dropName, index) => ({ ...this.group(index), dropName }));
  }

  /** Finishes the groups and pushes them in that order, also those without a value. */
  finishTo(order: Int32Array, emit: Emit): void {
    for (const page of this.#pages) finishGroup(this.#op, page);
    const row = newRow(this.#steps);
    const { values, present } = row;
    for (let i = 0; i < order.length; i++) {
      const index = order[i]!;
      copyRow(this.pageOf(index), this.offsetOf(index), row);
      const histograms =
        this.#objects.size === 0 ? undefined : this.#objects.get(index)?.histograms;
      emit({
        labels: this.labels[index]!,
        dropName: this.dropNames[index]!,
        values,
        present,
        histograms,
      });
    }
  }
}
