import { daysBetween } from "../../src/metering/calendar.ts";
import type { UsageDay } from "../../src/metering/report.ts";
import type { UsagePageSource } from "../../src/ui/usage/usage-page.ts";

const TODAY = "2026-03-09";

function dayOf(tenant: string, day: string, at: number): UsageDay {
  const isLimited = day === "2026-03-06";
  const series = 40_000 + 700 * at + 1000 * tenant.length;
  return {
    day,
    tenant,
    state: day >= "2026-03-08" ? "open" : day === "2026-02-03" ? "estimate" : "final",
    final_since: null,
    samples: series * (isLimited || day === TODAY ? 2100 : 5760),
    series,
    bucket_bytes: (at + 1) * 2e8,
    queries: 9000 + (at % 7) * 1500,
    query_cpu_seconds: 80 + (at % 7) * 30,
    query_samples: 4e9,
    query_bytes: 5e9,
    rejected_samples: isLimited ? 1_250_000 : 0,
    rejections: isLimited
      ? [{ reason: "tenant-max-ingestion-rate", pushes: 625, samples: 1_250_000 }]
      : [],
  };
}

export function fakeDailyUsage(): UsagePageSource {
  return {
    nowMs: () => Date.parse(TODAY),
    deletedTenants: async () => new Map(),
    read: async ({ start, end, isWanted }) =>
      daysBetween(start, end).flatMap((day, at) =>
        ["payments-production", "team-a"].filter(isWanted).map((tenant) => dayOf(tenant, day, at)),
      ),
  };
}
