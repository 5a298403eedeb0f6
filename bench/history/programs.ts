/** Long ranges out of a compacted bucket, beside VictoriaMetrics, and beside Prometheus on our raw blocks. */
import type { BenchProgram } from "../programs/program.ts";
import { type Comparison, comparePanels } from "./compare-panels.ts";
import { histogramMonth, month, type Texture, wideDay, year } from "./data-sets.ts";
import { measureFromS3, type S3Query } from "./from-s3.ts";
import { chosen } from "./options.ts";
import {
  CPU_BY_MODE,
  DASHBOARD,
  FURTHER_PANELS,
  HISTOGRAM_PANELS,
  ONE_SERIES,
  YEAR_ONE_SERIES,
  YEAR_PANELS,
} from "./panels.ts";
import { recordedIn } from "./recorded.ts";
import { addCompactionCost, addSizes } from "./sizes.ts";

const YEAR_FROM_S3 = { panel: YEAR_ONE_SERIES, budgets: { requests: 100, wallMs: 300 } };

function comparing(name: string, what: string, at: (scale: number) => Comparison): BenchProgram {
  return { name, what, run: (context) => comparePanels(context, at(context.scale)) };
}

function dashboard(texture: Texture): BenchProgram {
  return comparing(`history-${texture}`, `a month's dashboard over ${texture} data`, (scale) => ({
    set: month(texture, scale),
    panels: DASHBOARD,
    passes: [{ id: texture, what: `A ${texture} month`, mean: 0.35, worst: 2.5 }],
  }));
}

function yearOf(texture: Texture, name: string): BenchProgram {
  return comparing(`history-${name}`, `small queries over a ${texture} year`, (scale) => ({
    set: year(texture, scale),
    panels: YEAR_PANELS,
    passes: [
      { id: name, what: `A ${texture} year`, mean: 0.35 },
      { id: `${name}-cold`, what: `A ${texture} year, new selectors`, isCold: true, mean: 1 },
    ],
  }));
}

function s3Queries(scale: number): S3Query[] {
  const rough = { set: month("rough", scale), what: "A rough month" };
  return [
    { id: "s3-year", set: year("smooth", scale), what: "A smooth year", ...YEAR_FROM_S3 },
    { id: "s3-year-rough", set: year("rough", scale), what: "A rough year", ...YEAR_FROM_S3 },
    { id: "s3-month-one", panel: ONE_SERIES, ...rough },
    { id: "s3-month-cpu", panel: CPU_BY_MODE, ...rough },
  ];
}

export const HISTORY_PROGRAMS: readonly BenchProgram[] = [
  dashboard("smooth"),
  dashboard("rough"),
  comparing("history-cold", "the smooth month's dashboard with new selectors", (scale) => ({
    set: month("smooth", scale),
    panels: DASHBOARD,
    passes: [{ id: "cold", what: "A smooth month, new selectors", isCold: true, mean: 0.7 }],
  })),
  comparing("history-panels", "gauges, ratios, quantiles and error budgets", (scale) => ({
    set: month("rough", scale),
    panels: FURTHER_PANELS,
    passes: [{ id: "panels", what: "Further panels over a rough month" }],
  })),
  comparing("history-histograms", "a month of native histograms", (scale) => ({
    set: histogramMonth(scale),
    panels: HISTOGRAM_PANELS,
    passes: [{ id: "native", what: "A month of 20 native histograms" }],
  })),
  comparing("history-members", "the rough month's dashboard on three members", (scale) => ({
    set: month("rough", scale),
    panels: DASHBOARD,
    passes: [{ id: "members", what: "A rough month, three members together" }],
    hasMembers: true,
  })),
  yearOf("smooth", "year"),
  yearOf("rough", "year-rough"),
  {
    name: "history-s3",
    what: "requests, bytes and time of queries from S3 with 20 ms of latency",
    async run(context) {
      for (const query of chosen(s3Queries(context.scale), context.history)) {
        await measureFromS3(context, query);
      }
    },
  },
  {
    name: "history-bytes",
    what: "bytes a sample of raw blocks, their copies and VictoriaMetrics",
    async run(context) {
      const subjects = [
        { set: month("smooth", context.scale), id: "bytes-smooth", what: "A smooth month" },
        { set: month("rough", context.scale), id: "bytes-rough", what: "A rough month" },
      ];
      for (const subject of chosen(subjects, context.history)) await addSizes(context, subject);
    },
  },
  {
    name: "history-recorded",
    what: "the same for the samples in --prometheus-data=DIR",
    async run(context) {
      const directory = context.history?.prometheusData;
      if (directory === undefined) return console.log("no --prometheus-data: no figures");
      const subject = { set: await recordedIn(directory), id: "recorded", what: "A recording" };
      // It is not kept, since the directory may grow.
      await addSizes({ ...context, history: {} }, subject);
    },
  },
  {
    name: "history-compaction",
    what: "CPU and memory of making the copies",
    async run(context) {
      const { scale, history } = context;
      const subjects = [
        { set: month("rough", scale), id: "copy-month", what: "A rough month" },
        { set: wideDay(scale), id: "copy-wide", what: "A day of a million series × 120 samples" },
      ];
      for (const subject of chosen(subjects, history)) await addCompactionCost(context, subject);
    },
  },
];
