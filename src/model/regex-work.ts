/**
 * Limits what one request spends on a regular expression, in steps of the engine. Time would also count pauses of the process.
 *
 * re2js builds a DFA as it reads values, and walking the part that exists is nearly free. Building is what costs, and it never ends
 * for patterns such as `(a?){1000}`, or `(a|b)*a(a|b){50}` on values of the letters a and b.
 */
import { LRUCache } from "lru-cache";
import { RE2JS } from "re2js";
import { OpError } from "../base/errors.ts";

/** A pattern is too costly if it averages more steps (of 50 to 100 ns) than this for each value, */
const STEPS_PER_VALUE_MAX = 1 << 12;
/** once it has taken this many in all. */
const FREE_STEPS = 1 << 22;
/** Instructions times characters: the engine may go through all of the one for each of the other. Some tenths of a second. */
const TEST_WORK_MAX = 1 << 22;

/** A longer value could hold up the thread for more than some tenths of a second. */
export function testedCharactersMax(regex: RE2JS): number {
  return Math.floor(TEST_WORK_MAX / regex.programSize());
}

interface Program {
  readonly inst: readonly unknown[];
  getInst(index: number): unknown;
}

interface Dfa {
  readonly stateBudget: number;
  readonly memBudget: number;
  clearCache(): void;
}

/** About what a compiled pattern takes for each instruction. */
const INSTRUCTION_BYTES = 150;
/** One DFA may take 8 MiB, and a request may have hundreds. Beyond this much in a thread, the oldest are built anew. */
const DFAS_BYTES_MAX = 32 * 2 ** 20;

const builtDfas = new LRUCache<Dfa, number>({
  maxSize: DFAS_BYTES_MAX,
  sizeCalculation: (bytes) => bytes,
  dispose: (_, dfa, reason) => reason === "evict" && dfa.clearCache(),
});

export function compiledBytes(regex: RE2JS): number {
  return INSTRUCTION_BYTES * regex.programSize();
}

/** A compiled pattern that counts the instructions it visits. It holds no verdict, so requests can share it. */
export class CountingRegex {
  readonly regex: RE2JS;
  /** Of the last test. */
  steps = 0;
  readonly #engine: { readonly dfa: Dfa };

  /** Takes over `regex`. */
  constructor(regex: RE2JS) {
    this.regex = regex;
    // re2js has no counter, but its DFA fetches every instruction through getInst. Its one-pass matcher does not.
    const engine = Object.assign(regex.re2(), { onepass: null as unknown });
    this.#engine = engine as unknown as { readonly dfa: Dfa };
    const program = engine.prog as Program;
    program.getInst = (index) => {
      this.steps++;
      return program.inst[index];
    };
  }

  test(value: string): boolean {
    this.steps = 0;
    const isMatch = this.regex.testExact(value);
    if (this.steps > 0) {
      const { dfa } = this.#engine;
      builtDfas.set(dfa, dfa.stateBudget - dfa.memBudget + compiledBytes(this.regex));
    }
    return isMatch;
  }
}

/** A test for the values of one request. It throws OpError "execution" once the pattern has been too costly for them. */
export function limitedTest(shared: CountingRegex): (value: string) => boolean {
  const charactersMax = testedCharactersMax(shared.regex);
  let engine = shared;
  let values = 0;
  let steps = 0;
  return (value) => {
    if (value.length > charactersMax) throw tooCostly();
    if (steps > FREE_STEPS && steps > values * STEPS_PER_VALUE_MAX) {
      if (engine !== shared) throw tooCostly();
      // Other requests may have evicted our states from the shared DFA. Only work on a private one counts against us.
      engine = new CountingRegex(RE2JS.compile(shared.regex.pattern(), shared.regex.flags()));
      values = 0;
      steps = 0;
    }
    const isMatch = engine.test(value);
    values++;
    steps += engine.steps;
    return isMatch;
  };
}

function tooCostly(): OpError<"execution"> {
  return new OpError(
    "execution",
    "a regular expression takes too long for the values of its label: simplify it",
  );
}
