/** `muninn tool export`: writes a tenant's history as blocks that Prometheus opens. */
import { parseDurationMs } from "../../../base/duration.ts";
import { errorMessage } from "../../../base/errors.ts";
import { randomId } from "../../../base/random.ts";
import { parseTimeMs } from "../../../http/time-parameter.ts";
import type { Matcher } from "../../../model/matchers.ts";
import { parseSeriesSelector } from "../../../promql/syntax/series-selector.ts";
import { frugalCollector } from "../../../sys/collect-garbage.ts";
import { SystemRandom } from "../../../sys/system-random.ts";
import { CommandError, type CommandMachine, type ExitCode } from "../../command.ts";
import { parseWithServerFlags, tenantOf } from "../bucket/bucket-arguments.ts";
import { configOf, mustHaveDirectory, withStorage } from "../bucket/storage.ts";

export const EXPORT_HELP = `Usage: muninn tool export TENANT DIRECTORY [flags]

Writes what queries read from the bucket into DIRECTORY, as day blocks that Prometheus opens and muninn tool import uploads.
Deleted samples are left out, and external labels become labels of the series. Where only 5 m or 1 h windows are left,
it writes their means and says so. Samples that the ingesters have not uploaded yet are not included.

The bucket comes from the server's configuration, as for muninn tool bucket: -config.file=muninn.yaml

  --match=SELECTOR     only these series: --match='{job="api"}'
  --start=TIME, --end=TIME   only samples from and before these times: RFC 3339, Unix seconds, or a duration before now (7d)
  --expired            only what lossless copies have and raw blocks no longer do

Exit status: 0 done; 1 something is corrupt or was left out, or nothing matched; 2 the command could not be run.`;

const FLAGS = {
  match: { type: "string", multiple: true },
  start: { type: "string" },
  end: { type: "string" },
  expired: { type: "boolean", default: false },
} as const;

export async function exportTool(
  argv: readonly string[],
  machine: CommandMachine,
  collectGarbage: () => void = frugalCollector(),
): Promise<ExitCode> {
  const { values, positionals, serverWords } = parseWithServerFlags(argv, FLAGS);
  const [tenantWord, directory] = positionals;
  if (tenantWord === undefined || !directory || positionals.length > 2) {
    throw new CommandError(`name a tenant and a directory\n\n${EXPORT_HELP}`);
  }
  const tenant = tenantOf(tenantWord);
  const nowMs = machine.clock.nowMs();
  const range = {
    minTimeMs: timeOf("--start", values.start, nowMs) ?? -Infinity,
    maxTimeMs: (timeOf("--end", values.end, nowMs) ?? Infinity) - 1,
  };
  if (range.minTimeMs > range.maxTimeMs) throw new CommandError("--end is not after --start");
  const matchers = matchersOf(values.match ?? []);
  const config = await configOf(serverWords, machine);
  await mustHaveDirectory(config, {}, machine);
  const random = new SystemRandom();
  const newPath = (): string => `${directory}/muninn-export-${randomId(random)}.tmp`;
  const scratch = { files: machine.fileSystem, newPath, collectGarbage };
  // This loads the kernel and the planner, which --help does not need.
  const { exportTenant } = await import("./exporter.ts");
  return await withStorage(config, machine, ({ bucket }) =>
    exportTenant(
      { bucket, tenant, matchers, range, onlyExpired: values.expired, directory, scratch },
      machine,
    ),
  );
}

function timeOf(flag: string, text: string | undefined, nowMs: number): number | undefined {
  if (text === undefined) return undefined;
  const timeMs = parseTimeMs(text) ?? nowMs - (parseDurationMs(text) ?? Number.NaN);
  if (!Number.isNaN(timeMs)) return timeMs;
  throw new CommandError(
    `${flag}=${text}: give a time such as 2026-01-31T00:00:00Z, Unix seconds, or a duration before now such as 7d`,
  );
}

function matchersOf([selector, second]: readonly string[]): readonly Matcher[] {
  if (second !== undefined) {
    throw new CommandError("--match takes one selector: export each into the same directory");
  }
  try {
    return selector === undefined ? [] : parseSeriesSelector(selector);
  } catch (error) {
    throw new CommandError(`--match=${selector}: ${errorMessage(error)}`);
  }
}
