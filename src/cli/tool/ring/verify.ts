/** `muninn tool ring verify`: status 1 and the reasons if something is wrong. Every member that is named is asked. */

import { pushAll } from "../../../base/arrays.ts";
import { errorMessage } from "../../../base/errors.ts";
import { formatNumberOf } from "../../../ui/format.ts";
import { type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { harmless } from "../table.ts";
import { disagreements, type Finding, findingsOf } from "./findings.ts";
import type { RingArguments } from "./ring-arguments.ts";
import { noPageError } from "./ring-client.ts";
import type { RingPage } from "./ring-page.ts";

export async function verify(
  { ring, clients, json }: RingArguments,
  { out }: CommandMachine,
): Promise<ExitCode> {
  const views: { url: string; page: RingPage }[] = [];
  const problems: Finding[] = [];
  for (const client of clients) {
    try {
      views.push({ url: client.url, page: await client.read({ withTokens: true }) });
    } catch (error) {
      problems.push({ kind: "unreachable", text: harmless(errorMessage(error)) });
    }
  }
  const [first] = views;
  if (first === undefined) throw noPageError(problems.map(({ text }) => text));
  const found = findingsOf(first.page, ring);
  pushAll(problems, [...found.problems, ...disagreements(views)]);
  // A member may miss heartbeats that the first one gets. Problems that all of them see are listed once.
  for (const { url, page } of views.slice(1)) {
    const own = findingsOf(page, ring).problems.filter(
      ({ kind }) => !problems.some((known) => known.kind === kind),
    );
    for (const { kind, text } of own) problems.push({ kind, text: `${text} (as ${url} sees it)` });
  }
  if (json) {
    out(JSON.stringify({ ring, ok: problems.length === 0, problems, notes: found.notes }, null, 2));
  } else {
    for (const { kind, text } of problems) out(`problem (${kind}): ${text}`);
    for (const { kind, text } of found.notes) out(`note (${kind}): ${text}`);
    const { length } = first.page.instances;
    if (problems.length === 0)
      out(`ok: ${formatNumberOf(length, "instance", "instances")} in the ${ring} ring`);
  }
  return problems.length === 0 ? EXIT.ok : EXIT.refused;
}
