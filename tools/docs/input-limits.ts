/** docs/reference/input-limits.md. A figure comes from its constant or its option, so that the page cannot drift from the code. */

import { OPEN_REQUESTS_SHARE } from "../../src/api/open-requests.ts";
import { READ_REQUEST_BYTES_MAX } from "../../src/api/read-routes.ts";
import { must } from "../../src/base/assert.ts";
import { JSON_STRUCTURES_MAX, JSON_VALUES_MAX } from "../../src/base/bounded-json.ts";
import { NAMED_FILE_BYTES_MAX } from "../../src/base/file-text.ts";
import { shownDefault } from "../../src/base/options/option.ts";
import { formatSize } from "../../src/base/options/size.ts";
import { SETTINGS_FILE, YAML_DEPTH_MAX } from "../../src/base/yaml-tokens.ts";
import { TOMBSTONE_RANGES_MAX } from "../../src/blocks/bucket-tombstones.ts";
import { PENDING_MAX } from "../../src/blocks/deletions/routes.ts";
import { SELECTORS_LENGTH_MAX } from "../../src/blocks/deletions/selector-limits.ts";
import { COPY_PASSES_MAX } from "../../src/cli/tool/bucket/copy/copier.ts";
import {
  COMPRESSED_BYTES_MAX,
  FRAME_BYTES_MAX,
  UNCOMPRESSED_BYTES_MAX,
} from "../../src/cli/tool/import/url/remote-read.ts";
import { SPOOL_BYTES_MAX } from "../../src/cli/tool/import/url/spool.ts";
import { LINE_BYTES_MAX } from "../../src/cli/tool/import/url/victoria-export.ts";
import { META_BYTES_MAX as UPLOAD_META_BYTES_MAX } from "../../src/compactor/upload/routes.ts";
import { placedOptions } from "../../src/config/schema.ts";
import { EXEMPLAR_LABELS_LENGTH_MAX } from "../../src/distributor/exemplars-metadata/validation.ts";
import { CLUSTERS_MAX } from "../../src/distributor/ha-tracker/options.ts";
import { FORM_SHARE, PUSH_SHARE, RETRIES_MINUTES_MAX } from "../../src/distributor/push-memory.ts";
import { ARRIVING_SHARE } from "../../src/http/arriving-requests.ts";
import { EXTRA_LABEL_BYTES_MAX, EXTRA_LABELS_MAX } from "../../src/http/extra-labels.ts";
import { IDLE_FILES_SHARE, MEMORY_PER_IDLE_BYTES } from "../../src/http/idle-connections.ts";
import { HEADER_BYTES_MAX, HEADERS_MAX, HTTP_DEFAULTS } from "../../src/http/options.ts";
import { PARAMETER_LENGTH_MAX, PARAMETERS_MAX } from "../../src/http/parameters.ts";
import { LOCAL_RANGES_MAX } from "../../src/ingester/local-deletions.ts";
import { REGEX_SIZE_MAX } from "../../src/model/compiled-matcher.ts";
import { POLICY_SELECTORS_MAX } from "../../src/model/label-policy.ts";
import { MATCHERS_MAX, PATTERNS_SIZE_MAX } from "../../src/model/matcher-limits.ts";
import { SUBQUERY_STEPS_MAX } from "../../src/promql/plan/memory.ts";
import {
  DEPTH_MAX as QUERY_DEPTH_MAX,
  PARTS_MAX as QUERY_PARTS_MAX,
} from "../../src/promql/syntax/nesting.ts";
import { RPC_SERVER_DEFAULTS } from "../../src/rpc/http/options.ts";
import { BODY_BYTES_MAX as RULE_BODY_BYTES_MAX } from "../../src/ruler/api/config-protocol.ts";
import { EVALUATIONS_MAX } from "../../src/ruler/backfill/backfill-plan.ts";
import { GROUP_TOKENS_MAX } from "../../src/ruler/rules/parse.ts";
import { RULE_FILE_BYTES_MAX } from "../../src/ruler/rules/yaml-tree.ts";
import { QUERIES_MAX, TEXT_LENGTH_MAX } from "../../src/ruler/template/budget.ts";
import { TEST_EVALUATIONS_MAX, TEST_TIMES_MAX } from "../../src/ruler/unit-test/run-test.ts";
import { SAMPLES_MAX as TEST_SAMPLES_MAX } from "../../src/ruler/unit-test/test-storage.ts";
import { META_MAX_BYTES } from "../../src/tsdb/block/block-meta-json.ts";
import { REBUILT_BYTES_MAX } from "../../src/tsdb/block/offset-tables.ts";
import { GRAPH_CAP, TABLE_CAP } from "../../src/ui/explore/client/results.ts";
import { PARTS_MAX, VALUE_DEPTH_MAX } from "../../src/wire/otlp/attributes.ts";
import { DEPTH_MAX as JSON_DEPTH_MAX } from "../../src/wire/otlp/json.ts";
import { ITEM_BYTES_MAX } from "../../src/wire/otlp/request.ts";
import { READ_QUERIES_MAX } from "../../src/wire/remote-read.ts";
import { CLAIMS_PER_POINT_MAX } from "../../src/write/claims.ts";

type Row = readonly [input: string, limit: string, setting: string, beyond: string];

const count = (value: number): string => value.toLocaleString("en-US");
const size = (bytes: number): string => formatSize(bytes).replace(/(?<=\d)(?=[A-Z])/, " ");

function fixed(input: string, limit: string, beyond: string): Row {
  return [input, limit, "", beyond];
}

/** `limit` has `$` in the place of the option's default. */
function configured(input: string, key: string, beyond: string, limit = "$"): Row {
  const { option } = must(
    placedOptions.find(({ option }) => option.yaml === key),
    `${key} is an option`,
  );
  const formats: Record<string, (value: number) => string> = { int: count, size };
  const shown = formats[option.kind.name]?.(option.default as number);
  return [input, limit.replace("$", shown ?? shownDefault(option)), `\`${key}\``, beyond];
}

const SERIES_REJECTED = "400; the other series are stored";

const BODY = `$, and 1/${1 / (PUSH_SHARE * FORM_SHARE)} of the memory`;
const FILE_REFUSED = "No start; at a reload the previous content stays";

const HTTP: readonly Row[] = [
  fixed("Request line and headers", `${count(HEADER_BYTES_MAX)} bytes`, "431"),
  fixed("Headers of a request", count(HEADERS_MAX), "431"),
  configured("Time to send a request", "server.http_server_read_timeout", "408"),
  fixed(
    "Requests that are still arriving, except the bodies of pushes",
    `1/${1 / ARRIVING_SHARE} of the memory`,
    "503 for the largest",
  ),
  fixed(
    "Connections without a request",
    `${count(2 ** 30 / MEMORY_PER_IDLE_BYTES)} for each GiB of memory, and 1/${1 / IDLE_FILES_SHARE} of the limit on open files`,
    "The one that has been idle longest is closed",
  ),
  fixed(
    "Connections to the RPC port",
    count(RPC_SERVER_DEFAULTS.connectionsMax),
    "New ones are closed",
  ),
];

const WRITES: readonly Row[] = [
  configured("Remote write body, also decompressed", "distributor.max_recv_msg_size", "400", BODY),
  configured("Labels of a 2.0 body, with symbols resolved", "distributor.max_recv_msg_size", "400"),
  configured("OTLP body, also decompressed", "distributor.max_otlp_request_size", "413", BODY),
  configured("OTLP body as series", "distributor.max_recv_msg_size", "413", BODY),
  fixed(
    "Memory to decode one push",
    `1/${1 / PUSH_SHARE} of the memory, and less when that is nearly full`,
    `400, OTLP 413; when it is nearly full, 503 for the first ${RETRIES_MINUTES_MAX} minutes`,
  ),
  configured(
    "Pushes in flight",
    "distributor.instance_limits.max_inflight_push_requests",
    "5xx, for tenants with few of them an eighth later",
    "$, or what the memory allows",
  ),
  fixed("Nesting of OTLP JSON", count(JSON_DEPTH_MAX), "400"),
  fixed(
    "Attributes, exemplars and quantiles of an OTLP resource, scope or data point",
    count(PARTS_MAX),
    "400",
  ),
  fixed(
    "Timestamps that an OTLP point tries, where other points of its series have taken them",
    count(CLAIMS_PER_POINT_MAX),
    "The point is rejected",
  ),
  fixed("OTLP resource, scope or data point", size(ITEM_BYTES_MAX), "Its points are rejected"),
  fixed("Nesting of an OTLP attribute", count(VALUE_DEPTH_MAX), "400"),
  configured("Labels of a series", "limits.max_label_names_per_series", SERIES_REJECTED),
  configured("Label name", "limits.max_label_name_length", SERIES_REJECTED, "$ bytes"),
  configured("Label value", "limits.max_label_value_length", SERIES_REJECTED, "$ bytes"),
  fixed(
    "Labels of an exemplar",
    `${EXEMPLAR_LABELS_LENGTH_MAX} characters`,
    "The exemplar is rejected",
  ),
  configured(
    "Name, unit or help in metadata",
    "limits.max_metadata_length",
    "Help is truncated, the others are rejected",
    "$ bytes",
  ),
  configured(
    "Different metadata of one metric",
    "limits.max_global_metadata_per_metric",
    "New entries are rejected",
  ),
  fixed(
    "HA clusters of a tenant",
    `${count(CLUSTERS_MAX)}, or what the memory allows`,
    "Series keep their replica label, or get 400",
  ),
  fixed("`meta.json` of a block upload", size(UPLOAD_META_BYTES_MAX), "413"),
];

const READS: readonly Row[] = [
  fixed("Body of a read, admin or page request", size(HTTP_DEFAULTS.bodySizeMaxBytes), "413"),
  fixed("Parameters of a URL or form, each `match[]` included", count(PARAMETERS_MAX), "400"),
  fixed("Parts of a multipart form", "1,000", "400"),
  fixed("Values of one parameter together, except `query`", size(PARAMETER_LENGTH_MAX), "400"),
  configured("Query text", "limits.max_query_expression_size_bytes", "400"),
  fixed("Nesting of a query", count(QUERY_DEPTH_MAX), "400"),
  fixed("Operators, operands and arguments of a query", count(QUERY_PARTS_MAX), "400"),
  fixed(
    "Matchers of a selector, or of all `match[]` or remote read queries",
    count(MATCHERS_MAX),
    "400",
  ),
  fixed(
    "Regular expressions of a query or selector, expanded; lists of literals are free",
    `${count(REGEX_SIZE_MAX)} instructions`,
    "400",
  ),
  fixed(
    "Those of all `match[]` or remote read queries",
    `${count(PATTERNS_SIZE_MAX)} instructions`,
    "400",
  ),
  fixed("Steps of a range query", "11,000", "400"),
  fixed("Steps of nested subqueries together", count(SUBQUERY_STEPS_MAX), "422"),
  configured("Samples that a query holds at once", "querier.max_samples", "422"),
  configured(
    "Chunks that a query reads for one day",
    "limits.max_fetched_chunk_bytes_per_query",
    "422",
  ),
  configured("Exemplars of a response", "limits.max_fetched_exemplars_per_query", "422"),
  fixed(
    "Series of a query in Explore: graph limit; table limit",
    `${count(GRAPH_CAP.seriesMax)}; ${count(TABLE_CAP.seriesMax)}`,
    "The rest is left out, with a warning",
  ),
  configured("Time of a query", "querier.timeout", "503"),
  configured("Tenants of a request", "tenant_federation.max_tenants", "400"),
  fixed(
    "Selectors of a label policy for one tenant; those that differ in one value count once",
    String(POLICY_SELECTORS_MAX),
    "400",
  ),
  fixed(
    "`extra_label` on a push",
    `${EXTRA_LABELS_MAX} labels, ${EXTRA_LABEL_BYTES_MAX} bytes`,
    "400",
  ),
  fixed("`replicaLabels[]`", "100", "400"),
  configured(
    "`label_names[]`",
    "limits.label_values_max_cardinality_label_names_per_request",
    "400",
  ),
  fixed("`limit` of `cardinality/…`; of `status/tsdb`", "500; 10,000", "400"),
  fixed("Remote read request, decompressed", size(READ_REQUEST_BYTES_MAX), "400"),
  fixed("Queries of a remote read request", count(READ_QUERIES_MAX), "400"),
  fixed(
    "Open read requests with their text",
    `1/${1 / OPEN_REQUESTS_SHARE} of the memory`,
    "429 for the tenants with most",
  ),
];

const NOT_LOADED = "Not loaded; the last good version stays";

const RULES_AND_TOOLS: readonly Row[] = [
  fixed(
    "Rule group or backfill request",
    `${size(RULE_BODY_BYTES_MAX)}, ${count(GROUP_TOKENS_MAX)} YAML tokens`,
    "413 or 400",
  ),
  fixed("Rule file, test file or stored group", size(RULE_FILE_BYTES_MAX), NOT_LOADED),
  fixed(
    "Rule groups, alerts and recorded series",
    "What fits the memory",
    "The group is refused, or the rule fails",
  ),
  fixed(
    "Template, and the text of one expansion",
    `${count(TEXT_LENGTH_MAX)} characters`,
    "The error is its text",
  ),
  fixed("Queries of one expansion", count(QUERIES_MAX), "The error is its text"),
  configured(
    "Notifications for an Alertmanager that fails",
    "ruler.notification_queue_capacity",
    "The oldest are dropped",
  ),
  fixed("Evaluation times of a backfill", count(EVALUATIONS_MAX), "Refused"),
  fixed(
    "A test of `tool rules test`",
    `${count(TEST_TIMES_MAX)} times, ${count(TEST_EVALUATIONS_MAX)} rule evaluations, ${count(TEST_SAMPLES_MAX)} samples`,
    "The test fails",
  ),
  fixed(
    "A block's `meta.json`",
    `${size(META_MAX_BYTES)}, ${count(JSON_VALUES_MAX)} values, ${count(JSON_STRUCTURES_MAX)} objects, lists and keys`,
    "The block counts as damaged",
  ),
  fixed("Pending series deletions of a tenant", count(PENDING_MAX), "429"),
  fixed(
    "Their selectors together; those of all deletions in the range of an exemplar query",
    `${size(SELECTORS_LENGTH_MAX)}, ${count(MATCHERS_MAX)} matchers, ${count(PATTERNS_SIZE_MAX)} instructions`,
    "429; 422",
  ),
  fixed(
    "Ranges that deletions add to an ingester's block, one for each selector and series",
    `${count(LOCAL_RANGES_MAX)}, or what the memory allows`,
    "The deletions stay pending until the block expires there",
  ),
  fixed(
    "Deleted ranges in a block's `tombstones`",
    count(TOMBSTONE_RANGES_MAX),
    "The block needs `tool block rewrite`",
  ),
  fixed(
    "A response to `tool import`",
    `${size(SPOOL_BYTES_MAX)} as chunks, with frames of ${size(FRAME_BYTES_MAX)} or lines of ${size(LINE_BYTES_MAX)}; unless streamed, ${size(COMPRESSED_BYTES_MAX)}, and ${size(UNCOMPRESSED_BYTES_MAX)} decompressed`,
    "The request is divided",
  ),
  fixed(
    "Label pairs in an index of version 1 or 4",
    size(REBUILT_BYTES_MAX),
    "The block cannot be read",
  ),
  fixed(
    "`tool bucket copy` of a tenant that keeps getting new blocks",
    `${COPY_PASSES_MAX} passes`,
    "Exit status 1; run it again",
  ),
  fixed("A file that a command's flag names", size(NAMED_FILE_BYTES_MAX), "The command fails"),
];

const FILES: readonly Row[] = [
  fixed(
    "Configuration, runtime or credentials file",
    `${size(SETTINGS_FILE.bytesMax)} and ${count(SETTINGS_FILE.tokensMax)} YAML tokens; ${size(SETTINGS_FILE.expandedBytesMax)} with aliases expanded`,
    FILE_REFUSED,
  ),
  fixed(
    "Nesting of YAML, also through aliases",
    count(YAML_DEPTH_MAX),
    "The file or rule group is refused",
  ),
];

export function inputLimitsPage(): string {
  const rows = [...HTTP, ...WRITES, ...READS, ...RULES_AND_TOOLS, ...FILES];
  return `# Input limits

These bounds protect the process, and lie above what senders, dashboards and rule files ordinarily bring. The figures are the defaults.
Quotas, which you set yourself, are in [Limits and rejected samples](../send/limits.md).

Generated from \`tools/docs/input-limits.ts\` by \`node tools/generate-docs.ts\`.

| Input | Limit | Setting | Beyond it |
| --- | --- | --- | --- |
${rows.map((row) => `| ${row.join(" | ")} |`).join("\n")}
`;
}
