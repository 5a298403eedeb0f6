/** One alert and a few series, the same for our templates and for promtool. */
import type { Histogram } from "../../../src/model/histogram.ts";
import { type Labels, withLabels } from "../../../src/model/labels.ts";
import { compileTemplate } from "../../../src/ruler/template/template.ts";
import type { TemplateContext, TemplateSample } from "../../../src/ruler/template/types.ts";

export const ALERT_NAME = "A";

function labels(given: Record<string, string>): Labels {
  return withLabels([], given);
}

const HISTOGRAM: Histogram = {
  isFloat: false,
  resetHint: 0,
  schema: 0,
  zeroThreshold: 0.001,
  zeroCount: 1,
  count: 7,
  sum: 12.5,
  positiveSpans: [{ offset: 0, length: 3 }],
  positiveBuckets: [1, 0, 3],
  negativeSpans: [{ offset: 0, length: 1 }],
  negativeBuckets: [2],
  customValues: [],
};
/** HISTOGRAM in promtool's notation. */
export const HISTOGRAM_NOTATION =
  "{{schema:0 z_bucket_w:0.001 z_bucket:1 count:7 sum:12.5 buckets:[1 0 3] n_buckets:[2]}}";

const ALERT: TemplateSample = {
  labels: labels({
    __name__: "m",
    instance: "db-1.example.org:9100",
    job: "node exporter",
    n: "1536",
    text: 'Größe <b> & "{{ $value }}"',
  }),
  value: 1234567.891,
};

export const SERIES: readonly TemplateSample[] = [
  ALERT,
  { labels: labels({ __name__: "up", instance: "a", zone: "z" }), value: 1 },
  { labels: labels({ __name__: "up", instance: "b", zone: "x" }), value: 0 },
  { labels: labels({ __name__: "h" }), value: HISTOGRAM },
];

export const CONTEXT: TemplateContext = {
  sample: ALERT,
  externalLabels: labels({ cluster: "eu" }),
  externalUrl: "http://example.org/prefix",
  timeMs: 60_000,
  query: (name) => Promise.resolve(SERIES.filter(({ labels: [first] }) => first?.value === name)),
};

export async function expanded(text: string, more: Partial<TemplateContext> = {}): Promise<string> {
  return (await compileTemplate(ALERT_NAME, text).expand({ ...CONTEXT, ...more })).text;
}
