/** The state of a running program (layout/program.ts): its next word, its steps, and its stack of matrices. */
import { allocArea, releaseArea } from "../base/memory";
import { REPORT_CELLS, REPORT_WORDS, STACK_DEPTH_MAX } from "../../layout/program";
import { GROUP_CELL_BYTES, GROUP_PRESENT } from "../../layout/rows";

// A matrix is four u32, of which the first is the address of its area, which begins with the values.
const FLAGS: usize = 4;
const ROWS: usize = 8;
const AREA_BYTES: usize = 12;
export const MATRIX_BYTES: usize = 16;
/** A sum touches the cell behind its row. */
const SLACK_BYTES: usize = 16;

const STACK = memory.data(<i32>((STACK_DEPTH_MAX + 2) * MATRIX_BYTES), 16);
export const REPORT = memory.data(<i32>(REPORT_WORDS * 8), 8);

export let next: usize = 0;
export let top: usize = STACK;
export let steps: usize = 0;
export let startMs: f64 = 0;
/** It is 0 in an instant query. */
export let stepMs: f64 = 0;

export function beginProgram(program: usize, start: f64, step: f64, count: usize): void {
  next = program;
  startMs = start;
  stepMs = step;
  steps = count;
  memory.fill(REPORT, 0, REPORT_WORDS * 8);
}

export function endProgram(): void {
  while (top > STACK) drop();
}

// @ts-ignore: decorator
@inline
export function word(): f64 {
  next += 8;
  return load<f64>(next - 8);
}

// @ts-ignore: decorator
@inline
export function int(): usize {
  return <usize>(<u32>word());
}

// @ts-ignore: decorator
@inline
export function intAt(list: usize, index: usize): usize {
  return <usize>(<u32>load<f64>(list + (index << 3)));
}

/** Passes over so many words, and returns their address. */
export function skip(words: usize): usize {
  next += words << 3;
  return next - (words << 3);
}

/** The new matrix has no value anywhere. */
export function push(rows: usize): void {
  pushArea(rows, 9, 8);
  memory.fill(flagsOf(top, 0), 0, rows * steps);
}

/** The matrix is also the state of so many groups. */
export function pushGroups(rows: usize): void {
  pushArea(rows, GROUP_CELL_BYTES, GROUP_PRESENT);
  memory.fill(valuesOf(top, 0), 0, rows * steps * GROUP_CELL_BYTES);
}

function pushArea(rows: usize, cellBytes: usize, flagsOffset: usize): void {
  const cells = rows * steps;
  const size = cells * cellBytes + SLACK_BYTES;
  const area = allocArea(size);
  top += MATRIX_BYTES;
  store<u32>(top, <u32>area);
  store<u32>(top, <u32>(area + cells * flagsOffset), FLAGS);
  store<u32>(top, <u32>rows, ROWS);
  store<u32>(top, <u32>size, AREA_BYTES);
  store<f64>(REPORT, load<f64>(REPORT, REPORT_CELLS * 8) + <f64>cells, REPORT_CELLS * 8);
}

export function drop(): void {
  releaseArea(load<u32>(top), load<u32>(top, AREA_BYTES));
  top -= MATRIX_BYTES;
}

/** The top matrix takes the place of the `count` below it. */
export function replace(count: usize): void {
  const result = v128.load(top);
  top -= MATRIX_BYTES;
  for (let i: usize = 0; i < count; i++) drop();
  top += MATRIX_BYTES;
  v128.store(top, result);
}

// @ts-ignore: decorator
@inline
export function rowsOf(matrix: usize): usize {
  return load<u32>(matrix, ROWS);
}

// @ts-ignore: decorator
@inline
export function valuesOf(matrix: usize, row: usize): usize {
  return <usize>load<u32>(matrix) + ((row * steps) << 3);
}

// @ts-ignore: decorator
@inline
export function flagsOf(matrix: usize, row: usize): usize {
  return <usize>load<u32>(matrix, FLAGS) + row * steps;
}
