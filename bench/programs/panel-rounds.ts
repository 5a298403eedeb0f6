/** Asks each server the same panels in rounds, and compares their CPU. */
import assert from "node:assert/strict";
import { request } from "undici";
import { seconds } from "../../e2e/harness/query.ts";
import { cpuStopwatch } from "../process-usage.ts";
import { PEERS } from "../servers/kinds.ts";
import type { Server } from "../servers/server.ts";
import { type Answer, assertSame, type Summary, summaryOf } from "./answers.ts";
import { HOUR_MS } from "./questions.ts";
import type { Panel } from "./small-panels.ts";

export interface Side {
  readonly server: Server;
  readonly token?: string | undefined;
  /** The CPU of a query in ms, by round and then by panel. */
  readonly cpuMs: number[][];
}

interface Round {
  readonly panels: readonly Panel[];
  readonly textOf: (panel: Panel, turn: number) => string;
  readonly round: number;
  readonly endMs: number;
  /** Each panel is asked this often. */
  readonly batch: number;
}

/** The servers alternate by batch, because a shared machine's speed changes within seconds. */
export async function runRound(sides: readonly Side[], asked: Round): Promise<void> {
  const { panels, round, batch } = asked;
  for (const { cpuMs } of sides) cpuMs.push([]);
  for (const panel of panels) {
    let expected: Summary | undefined;
    for (const side of sides) {
      const used = cpuStopwatch([side.server.pid]);
      let text = "";
      for (let turn = round * batch; turn < (round + 1) * batch; turn++) {
        text = await ask(side, panel, turn, asked);
      }
      side.cpuMs[round]?.push(used() / batch);
      const summary = summaryOf((JSON.parse(text) as { data: Answer }).data);
      expected ??= summary;
      assertSame(side.server.kind, panel.id, summary, expected);
    }
  }
}

async function ask(
  { server: { url, kind }, token }: Side,
  panel: Panel,
  turn: number,
  { textOf, endMs }: Round,
): Promise<string> {
  const query = textOf(panel, turn);
  const time = panel.isRange
    ? { start: seconds(endMs - HOUR_MS), end: seconds(endMs), step: "30" }
    : { time: seconds(endMs) };
  const form = new URLSearchParams({ query, ...time, ...kind.queryParameters }).toString();
  const route = `${url}${kind.queryPrefix}/api/v1/${panel.isRange ? "query_range" : "query"}`;
  const headers = {
    "x-scope-orgid": kind.tenant,
    "cache-control": "no-store",
    authorization: token && `Bearer ${token}`,
  };
  const { statusCode, body } = await (turn % 3 === 0
    ? request(`${route}?${form}`, { headers })
    : request(route, {
        method: "POST",
        body: form,
        headers: { ...headers, "content-type": "application/x-www-form-urlencoded" },
      }));
  const text = await body.text();
  assert.equal(statusCode, 200, `${kind.name} answered ${query} with ${text.slice(0, 500)}`);
  return text;
}

/** Returns each panel's mean over the rounds from `from` until before `to`. */
export function meansOf({ cpuMs }: Side, from: number, to?: number): number[] {
  const rounds = cpuMs.slice(from, to);
  return (rounds[0] ?? []).map(
    (_, at) => rounds.reduce((sum, round) => sum + (round[at] as number), 0) / rounds.length,
  );
}

/** Divides each of those means by the better peer's. Without a peer it returns undefined. */
export function ratiosOf(
  own: Side | undefined,
  sides: readonly Side[],
  from: number,
  to?: number,
): number[] | undefined {
  const peers = sides.filter(({ server }) => PEERS.includes(server.kind));
  if (own === undefined || peers.length === 0) return undefined;
  const means = peers.map((peer) => meansOf(peer, from, to));
  return meansOf(own, from, to).map(
    (ms, at) => ms / Math.min(...means.map((peer) => peer[at] as number)),
  );
}
