/** Prometheus' `status/tsdb` and Mimir's `user_stats`, summed over all ingesters. */
import { Buffer } from "node:buffer";
import { firstOf } from "../base/first-of.ts";
import { compareText } from "../base/text-order.ts";
import { badData } from "../query/errors.ts";
import {
  type LabelStatistic,
  type LabelStatistics,
  valueCounts,
} from "../storage/label-statistics.ts";
import type { ApiRoute } from "./api-route.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { estimateMark, success } from "./json.ts";
import { optionalInteger } from "./parameters.ts";

const LIMIT_DEFAULT = 10;
const LIMIT_MAX = 10_000;

/** Values per label requested from each ingester, so that the top of the merged list is right. */
const VALUES_MIN = 100;

interface Count {
  readonly name: string;
  readonly value: number;
}

export function statisticsRoutes({ statistics, limits }: ApiDependencies): readonly ApiRoute[] {
  return [
    {
      methods: ["GET"],
      path: "status/tsdb",
      op: "tsdb_status",
      policy: "filters",
      isForOneTenant: true,
      handle: async ({ tenant, policy, parameters, signal, budget }) => {
        const limit = optionalInteger(parameters, "limit") ?? LIMIT_DEFAULT;
        if (limit < 1) throw badData("limit must be a positive number");
        if (limit > LIMIT_MAX) throw badData(`limit must not exceed ${LIMIT_MAX}`);
        const found = await statistics.labelStatistics(tenant, {
          matchers: [],
          policy,
          names: [],
          valuesMax: Math.max(limit, VALUES_MIN),
          sizeMaxBytes: limits.forTenant(tenant).labelNamesAndValuesResultsMaxSizeBytes,
          signal,
          budget,
        });
        return success(JSON.stringify(tsdbStatus(found, limit)), {
          warnings: found.warnings,
          infos: [],
        });
      },
    },
    {
      methods: ["GET"],
      path: "user_stats",
      op: "user_stats",
      isForOneTenant: true,
      isAlsoAtRoot: true,
      handle: async ({ tenant, signal }) => {
        const { seriesCount, samplesPerSecond, warnings } = await statistics.userStats(
          tenant,
          signal,
        );
        const result = {
          ingestionRate: samplesPerSecond,
          numSeries: seriesCount,
          APIIngestionRate: samplesPerSecond,
          // Ingesters do not count the samples of rules apart.
          RuleIngestionRate: 0,
          ...estimateMark(warnings),
        };
        return Buffer.from(JSON.stringify(result));
      },
    },
  ];
}

function tsdbStatus(found: LabelStatistics, limit: number): object {
  const { seriesCount, chunkCount, minTimeMs, maxTimeMs, labels } = found;
  const top = (counts: readonly Count[]): readonly Count[] => firstOf(counts, limit, byValue);
  const perLabel = (count: (label: LabelStatistic) => number): readonly Count[] =>
    top(labels.map((label) => ({ name: label.name, value: count(label) })));
  const perValue = (label: LabelStatistic, prefix: string): readonly Count[] =>
    Array.from(valueCounts(label), (one) => ({ name: prefix + one.value, value: one.seriesCount }));
  const metrics = labels.filter(({ name }) => name === "__name__");
  return {
    headStats: {
      numSeries: seriesCount,
      numLabelPairs: labels.reduce((sum, { valueCount }) => sum + valueCount, 0),
      chunkCount,
      minTime: minTimeMs ?? 0,
      maxTime: maxTimeMs ?? 0,
    },
    seriesCountByMetricName: top(metrics.flatMap((label) => perValue(label, ""))),
    labelValueCountByLabelName: perLabel(({ valueCount }) => valueCount),
    memoryInBytesByLabelName: perLabel(({ valueBytes }) => valueBytes),
    seriesCountByLabelValuePair: top(labels.flatMap((label) => perValue(label, `${label.name}=`))),
  };
}

function byValue(left: Count, right: Count): number {
  return right.value - left.value || compareText(left.name, right.name);
}
