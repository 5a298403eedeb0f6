import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { RE2JS } from "re2js";
import { OpError } from "../../src/base/errors.ts";
import { compileMatcher, PatternCache } from "../../src/model/compiled-matcher.ts";
import { CountingRegex } from "../../src/model/regex-work.ts";

const MANY_STATES = "(a|b)*a(a|b){50}";

function request(pattern: string, cache?: PatternCache): (value: string) => boolean {
  const matcher = compileMatcher({ type: "=~", name: "l", value: pattern }, cache);
  return (value) => matcher.matches(value);
}

function words(count: number, length: number, alphabet: string): string[] {
  let state = 1;
  const letter = (): string => {
    state = Math.imul(state, 1_103_515_245) + 12_345;
    return alphabet.charAt((state >>> 16) % alphabet.length);
  };
  return Array.from({ length: count }, () => Array.from({ length }, letter).join(""));
}

/** The index of the value at which the request is rejected, or -1. */
function rejectedAt(matches: (value: string) => boolean, values: readonly string[]): number {
  return values.findIndex((value) => {
    try {
      matches(value);
      return false;
    } catch (error) {
      assert.ok(error instanceof OpError && error.code === "execution", String(error));
      return true;
    }
  });
}

test("a costly pattern is stopped after the same work each time, and the next request starts anew [slow]", () => {
  const values = words(3000, 60, "ab");
  const cache = new PatternCache();
  const stoppedAt = rejectedAt(request(MANY_STATES, cache), values);
  assert.ok(stoppedAt > 1000 && stoppedAt < 2000, `stopped at ${stoppedAt}`);
  assert.equal(rejectedAt(request(MANY_STATES, new PatternCache()), values), stoppedAt);
  const next = request(MANY_STATES, cache);
  assert.deepEqual(["a".repeat(51), "b".repeat(51)].map(next), [true, false]);
});

test("a pause of the process is no cost", (context) => {
  let nowMs = 0;
  const later = (): number => (nowMs += 300);
  context.mock.method(performance, "now", later);
  context.mock.method(Date, "now", later);
  const pods = words(68, 8, "0123456789abcdef").map((hash, i) => `api-${hash}-${i}`);
  assert.ok(pods.every(request("[a-z]+-[0-9a-f]{8}-[0-9]+", new PatternCache())));
});

test("a pattern that is cheap for each value may be tried on any number of them [slow]", () => {
  // About 900 steps for each, and more than the free steps of both rounds in all.
  const hashes = words(10_000, 40, "0123456789abcdef");
  assert.equal(rejectedAt(request(".*[0-9].{20}", new PatternCache()), hashes), -1);
});

test("a long list of alternatives is cheap [slow]", () => {
  const hosts = words(1000, 12, "abcdefghijklmnopqrstuvwxyz");
  const matches = request(`(${hosts.join("|")}):\\d+`, new PatternCache());
  assert.ok(hosts.every((host) => matches(`${host}:9100`)));
});

test("requests that evict our states from the shared DFA do not get us rejected [slow]", () => {
  // Either value alone fits into the DFA's memory, but not both.
  const pattern = "a?b?".repeat(4000);
  const cache = new PatternCache();
  const ours = request(pattern, cache);
  for (let round = 0; round < 8; round++) {
    assert.ok(ours("a".repeat(50)));
    assert.ok(request(pattern, cache)("b".repeat(50)));
  }
});

test("a large pattern is not tried on a long value [slow]", () => {
  const matches = request("a?".repeat(5000), new PatternCache());
  assert.ok(matches("aaa"));
  assert.throws(() => matches("a".repeat(2000)), /takes too long/);
});

test("counting changes no result [slow]", async () => {
  const piece = fc.constantFrom(
    "a",
    "b+",
    "[ab]?",
    "(a|bb)*",
    ".",
    "\\b",
    "^",
    "$",
    "(?m:$)",
    "\\n",
  );
  const pattern = fc.array(piece, { maxLength: 5 }).map((pieces) => pieces.join(""));
  const value = fc.string({ unit: fc.constantFrom("a", "b", " ", "\n"), maxLength: 4 });
  await fc.assert(
    fc.property(pattern, fc.array(value, { minLength: 20 }), (inner, values) => {
      for (const text of [inner, `^${inner}$`]) {
        assert.deepEqual(values.map(request(text, new PatternCache())), values.map(request(text)));
      }
    }),
  );
});

test("the DFAs of many patterns together stay within a bound [slow]", () => {
  const letters = (i: number) => (Math.imul(i, 2_654_435_761) >>> 0).toString(2);
  const regexes = Array.from({ length: 10 }, (_, i) => RE2JS.compile(`[01]*1[01]{14}x{${i + 1}}?`));
  for (const regex of regexes) {
    const counting = new CountingRegex(regex);
    for (let i = 0; i < 3000; i++) counting.test(letters(i) + "x".repeat(10));
  }
  const sizes = regexes.map((regex) => {
    const { dfa } = regex.re2() as unknown as { dfa: { stateBudget: number; memBudget: number } };
    return dfa.stateBudget - dfa.memBudget;
  });
  assert.ok(sizes.at(-1)! > 3 * 2 ** 20, sizes.join());
  assert.ok(sizes.reduce((sum, size) => sum + size) <= 32 * 2 ** 20, sizes.join());
});
