/** docs/reference/input-limits.md. A figure comes from its constant or its option, so that the page cannot drift from the code. */
import { must } from "../../src/base/assert.ts";
import { shownDefault } from "../../src/config/option.ts";
import { placedOptions } from "../../src/config/schema.ts";
import { formatSize } from "../../src/config/size.ts";
import { HEADER_BYTES_MAX, HEADERS_MAX } from "../../src/http/options.ts";
import { VALUE_DEPTH_MAX } from "../../src/wire/otlp/attributes.ts";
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

const HTTP: readonly Row[] = [
  fixed("Request line and headers", `${count(HEADER_BYTES_MAX)} bytes`, "431"),
  fixed("Headers of a request", count(HEADERS_MAX), "Further ones are ignored"),
  configured("Time to send a request", "server.http_server_read_timeout", "408"),
];

const WRITES: readonly Row[] = [
  configured("Remote write body, also decompressed", "distributor.max_recv_msg_size", "400"),
  configured("OTLP body, also decompressed", "distributor.max_otlp_request_size", "413"),
  fixed("OTLP resource, scope or data point", size(ITEM_BYTES_MAX), "Its points are rejected"),
  fixed("Nesting of an OTLP attribute", count(VALUE_DEPTH_MAX), "400"),
  configured("Labels of a series", "limits.max_label_names_per_series", SERIES_REJECTED),
  configured("Label name", "limits.max_label_name_length", SERIES_REJECTED, "$ bytes"),
  configured("Label value", "limits.max_label_value_length", SERIES_REJECTED, "$ bytes"),
];

const READS: readonly Row[] = [];

const RULES_AND_TOOLS: readonly Row[] = [];

const FILES: readonly Row[] = [];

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
