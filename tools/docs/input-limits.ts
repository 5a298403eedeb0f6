/** docs/reference/input-limits.md. A figure comes from its constant or its option, so that the page cannot drift from the code. */
import { must } from "../../src/base/assert.ts";
import { SETTINGS_FILE, YAML_DEPTH_MAX } from "../../src/base/yaml-tokens.ts";
import { META_BYTES_MAX as UPLOAD_META_BYTES_MAX } from "../../src/compactor/upload/routes.ts";
import { shownDefault } from "../../src/config/option.ts";
import { placedOptions } from "../../src/config/schema.ts";
import { formatSize } from "../../src/config/size.ts";
import { EXEMPLAR_LABELS_LENGTH_MAX } from "../../src/distributor/extras-validation.ts";
import { CLUSTERS_MAX } from "../../src/distributor/ha-tracker/options.ts";
import { ZSTD_FRAMES_MAX } from "../../src/distributor/otlp/decompress.ts";
import { HELD_BYTES_MAX } from "../../src/distributor/otlp/deltas/request-deltas.ts";
import { FORM_SHARE, PUSH_SHARE } from "../../src/distributor/push-memory.ts";
import { HEADER_BYTES_MAX, HEADERS_MAX } from "../../src/http/options.ts";
import { PARTS_MAX, VALUE_DEPTH_MAX } from "../../src/wire/otlp/attributes.ts";
import { DEPTH_MAX as JSON_DEPTH_MAX } from "../../src/wire/otlp/json.ts";
import { ITEM_BYTES_MAX } from "../../src/wire/otlp/request.ts";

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
  fixed("Headers of a request", count(HEADERS_MAX), "Further ones are ignored"),
  configured("Time to send a request", "server.http_server_read_timeout", "408"),
];

const WRITES: readonly Row[] = [
  configured("Remote write body, also decompressed", "distributor.max_recv_msg_size", "400", BODY),
  configured("Labels of a 2.0 body, with symbols resolved", "distributor.max_recv_msg_size", "400"),
  configured("OTLP body, also decompressed", "distributor.max_otlp_request_size", "413", BODY),
  configured("OTLP body as series", "distributor.max_recv_msg_size", "413", BODY),
  fixed(
    "Memory to decode one push",
    `1/${1 / PUSH_SHARE} of the memory`,
    "400, OTLP 413; 5xx if it is only in use",
  ),
  configured(
    "Pushes in flight",
    "distributor.instance_limits.max_inflight_push_requests",
    "5xx, for tenants with few of them an eighth later",
    "$, or what the memory allows",
  ),
  fixed("Frames of a zstd body", count(ZSTD_FRAMES_MAX), "400"),
  fixed("Nesting of OTLP JSON", count(JSON_DEPTH_MAX), "400"),
  fixed(
    "Attributes, exemplars and quantiles of an OTLP resource, scope or data point",
    count(PARTS_MAX),
    "400",
  ),
  fixed("OTLP deltas of a request, in memory", size(HELD_BYTES_MAX), "413"),
  configured(
    "Totals of OTLP deltas",
    "distributor.otlp_delta_state_size",
    "The least recently used are forgotten",
    "$; unless set, at most 1/16 of the memory",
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

const READS: readonly Row[] = [];

const RULES_AND_TOOLS: readonly Row[] = [];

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
