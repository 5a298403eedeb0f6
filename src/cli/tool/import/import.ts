/** `muninn tool import`: uploads the history of a Prometheus or another server. */
import { errorMessage } from "../../../base/errors.ts";
import { randomId } from "../../../base/random.ts";
import { frugalCollector } from "../../../sys/collect-garbage.ts";
import { realPath } from "../../../sys/real-path.ts";
import { SystemRandom } from "../../../sys/system-random.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { ACCESS_FLAGS, checkedUrl, DEFAULT_URL, memberClient } from "../member-access.ts";
import { parseFlags } from "../words.ts";
import { readExternalLabels } from "./external-labels.ts";
import { Importer } from "./importer.ts";
import { connectQueries } from "./query-client.ts";
import { explained } from "./report.ts";
import { openSource, type Source } from "./source.ts";
import { Refusal, UploadClient } from "./upload-client.ts";
import { UrlImporter } from "./url/url-importer.ts";
import { openUrlSource, sourceUrlOf, URL_FLAGS } from "./url/url-source.ts";

export const IMPORT_HELP: string = `Usage: muninn tool import DIRECTORY... --tenant=ID [flags]
       muninn tool import SOURCE_URL --tenant=ID [flags]

Uploads a Prometheus data directory, a snapshot or single blocks, with the samples in the WAL and without deleted ones.
It only reads the source, and Prometheus may keep running. Run it again to resume; repeating it does no harm.
The server needs -compactor.block-upload-enabled=true.

  --tenant=ID          the tenant, if multi-tenancy is on
  --url=URL            HTTP address of a compactor, or of a proxy in front (or MUNINN_URL; default ${DEFAULT_URL})
  --query-url=URL      the tenant's query API, for comparing with its samples (default: --url with /prometheus)
  --prometheus-config=PATH      add the external_labels of this prometheus.yml, as remote_write does
  --external-label=NAME=VALUE   add or replace an external label; an empty value removes it; may be repeated
  --dry-run            do everything but the upload, and list what would be imported
  --skip-corrupt       leave out corrupt blocks instead of stopping before the upload
  --allow-overlap      import samples that alternate with stored ones, as those of an HA pair's second server do
  --work-dir=PATH      for temporary files (or TMPDIR; default /var/tmp)
  --token-file=PATH    a token with the scopes write and read (or MUNINN_TOKEN, the token itself)
  --user=NAME          send it as this user's password (or MUNINN_USER)
  --ca-file=PATH, --cert-file=PATH, --key-file=PATH   for TLS

SOURCE_URL is a server's remote read (http://prometheus:9090/api/v1/read) or VictoriaMetrics' /api/v1/export. For it:
  --match=SELECTOR     only these series: --match='{job="api"}'
  --start=TIME, --end=TIME   only samples from and before these times: RFC 3339, Unix seconds, or a duration before now (7d)
  --source-tenant=ID   sent to it as X-Scope-OrgID
  --source-token-file=PATH, --source-user=NAME   as above (or MUNINN_SOURCE_TOKEN and MUNINN_SOURCE_USER)
  --source-ca-file=PATH, --source-cert-file=PATH, --source-key-file=PATH

Exit status: 0 everything within retention was imported; 1 something was refused, corrupt or left out;
2 wrong usage or no usable response.`;

const FLAGS = {
  ...ACCESS_FLAGS,
  ...URL_FLAGS,
  tenant: { type: "string" },
  url: { type: "string" },
  "query-url": { type: "string" },
  "prometheus-config": { type: "string" },
  "external-label": { type: "string", multiple: true },
  "dry-run": { type: "boolean", default: false },
  "skip-corrupt": { type: "boolean", default: false },
  "allow-overlap": { type: "boolean", default: false },
  "work-dir": { type: "string" },
} as const;

const SUBJECTS = ["tenant", "url", "source-tenant", "prometheus-config", "start", "end"];

interface TestOptions {
  readonly partBytesMax?: number;
  readonly collectGarbage?: () => void;
}

export async function importTool(
  argv: readonly string[],
  machine: CommandMachine,
  { partBytesMax, collectGarbage = frugalCollector() }: TestOptions = {},
): Promise<ExitCode> {
  const { values, positionals } = parseFlags(
    {
      args: [...argv],
      options: FLAGS,
      allowPositionals: true,
    },
    SUBJECTS,
  );
  if (positionals.length === 0) {
    throw new CommandError(`name the directory or URL to import\n\n${IMPORT_HELP}`);
  }
  const { fileSystem: files, env } = machine;
  const tenant = tenantOf("--tenant", values.tenant);
  const sourceUrl = sourceUrlOf(positionals, values);
  if (sourceUrl !== undefined && values["skip-corrupt"])
    throw new CommandError("--skip-corrupt applies only to directories");
  const directories = sourceUrl === undefined ? positionals : [];
  const url = urlOf(values.url ?? (env["MUNINN_URL"]?.split(",")[0] || DEFAULT_URL));
  const queryUrl = values["query-url"] === undefined ? undefined : urlOf(values["query-url"]);
  const http = await memberClient(values, machine);
  const flags = values["external-label"] ?? [];
  const labelFlags = await readExternalLabels(values["prometheus-config"], flags, machine);
  // Not /tmp, which may be in memory.
  const workDirectory = values["work-dir"] ?? (env["TMPDIR"] || "/var/tmp");
  const sources: Source[] = [];
  try {
    for (const path of directories) sources.push(await openSource(files, path));
    const paths = await Promise.all(directories.map((path) => realPath(path)));
    await checkWorkDirectory(workDirectory, paths, machine);
    const random = new SystemRandom();
    const newPath = (): string => `${workDirectory}/muninn-import-${randomId(random)}`;
    const client = new UploadClient({ url, tenant, http }, machine);
    const job = {
      sources,
      identity: [paths, tenant],
      ...labelFlags,
      client,
      connectQueries: () => connectQueries(queryUrl, { url: client.url, tenant, http }, machine),
      scratch: { files, newPath, collectGarbage },
      workDirectory,
      isDryRun: values["dry-run"],
      allowsOverlap: values["allow-overlap"],
      skipsCorrupt: values["skip-corrupt"],
      partBytesMax,
    };
    if (sourceUrl === undefined) return await Importer.run(job, machine);
    const sourceTenant = tenantOf("--source-tenant", values["source-tenant"]);
    const source = await openUrlSource(sourceUrl, sourceTenant, values, machine);
    const identity = [sourceUrl, sourceTenant, source.matchers, tenant];
    return await UrlImporter.run({ ...job, identity, source }, machine);
  } catch (error) {
    if (!(error instanceof Refusal)) throw explained(error, workDirectory);
    machine.err(error.message);
    return EXIT.refused;
  } finally {
    for (const source of sources) await source.close();
  }
}

function tenantOf(name: string, flag: string | undefined): string | undefined {
  const tenant = flag?.trim();
  if (tenant === undefined || /^[!-~]+$/.test(tenant)) return tenant;
  throw new CommandError(`${name}=${JSON.stringify(flag)} is not a tenant ID`);
}

function urlOf(flag: string): string {
  const text = flag.trim();
  return checkedUrl(text.includes("://") ? text : `http://${text}`);
}

async function checkWorkDirectory(
  directory: string,
  sources: readonly string[],
  { fileSystem }: CommandMachine,
): Promise<void> {
  await fileSystem.list(directory).catch((error: unknown) => {
    throw new CommandError(`--work-dir: ${errorMessage(error)}`);
  });
  const path = `${await realPath(directory)}/`;
  if (!sources.some((source) => path.startsWith(`${source}/`))) return;
  throw new CommandError(
    `--work-dir: ${directory} is inside the source, which is never written to`,
  );
}
