/** `muninn tool export`: writes a tenant's history as blocks that Prometheus opens. */
import { randomId } from "../../../base/random.ts";
import { frugalCollector } from "../../../sys/collect-garbage.ts";
import { SystemRandom } from "../../../sys/system-random.ts";
import { CommandError, type CommandMachine, type ExitCode } from "../../command.ts";
import { parseWithServerFlags, tenantOf } from "../bucket/bucket-arguments.ts";
import { FLUSH_FLAGS, flushOf } from "../bucket/flush.ts";
import { FLUSH_HELP } from "../bucket/flush-help.ts";
import { configOf, mustHaveDirectory, withStorage } from "../bucket/storage.ts";
import { SELECTION_FLAGS, selectionOf } from "../selection.ts";

export const EXPORT_HELP = `Usage: muninn tool export TENANT DIRECTORY [flags]

Flushes the tenant on all ingesters, and writes what the bucket then has into DIRECTORY, as day blocks that Prometheus
opens and muninn tool import uploads. Deleted samples are left out, and external labels become labels of the series.
Where only 5 m or 1 h windows are left, it writes their means and says so. OpenTelemetry deltas become running totals.

The bucket comes from the server's configuration, as for muninn tool bucket: -config.file=muninn.yaml

  --match=SELECTOR     only these series: --match='{job="api"}'
  --start=TIME, --end=TIME   only samples from and before these times: RFC 3339, Unix seconds, or a duration before now (7d)
  --expired            only what lossless copies have and raw blocks no longer do
${FLUSH_HELP}

Exit status: 0 done; 1 something is corrupt or was left out, or nothing matched; 2 the command could not be run.`;

const FLAGS = {
  ...SELECTION_FLAGS,
  ...FLUSH_FLAGS,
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
  const { range, matchers } = selectionOf(values, machine.clock.nowMs());
  const config = await configOf(serverWords, machine);
  await mustHaveDirectory(config, {}, machine);
  const flush = await flushOf(values, machine, values.expired ? "--expired" : undefined);
  const random = new SystemRandom();
  const newPath = (): string => `${directory}/muninn-export-${randomId(random)}.tmp`;
  const scratch = { files: machine.fileSystem, newPath, collectGarbage };
  const job = { tenant, matchers, range, onlyExpired: values.expired, directory, scratch };
  // This loads the kernel and the planner, which --help does not need.
  const { exportTenant } = await import("./exporter.ts");
  return await withStorage(config, machine, ({ bucket, whole }) =>
    exportTenant({ ...job, bucket, whole, flush }, machine),
  );
}
