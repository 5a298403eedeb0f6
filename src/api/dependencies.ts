import type { Clock } from "../base/clock.ts";
import type { LimitsSource } from "../model/limits.ts";
import type { QueryEstimates } from "../query/estimates.ts";
import type { ExemplarMetadataService } from "../query/exemplar-metadata-service.ts";
import type { QueryService } from "../query/service.ts";
import type { TenantStatistics } from "../query/tenant-statistics.ts";
import type { CardinalityStore } from "./cardinality-cache.ts";
import type { QueryAdmission } from "./query-admission.ts";

export interface ApiDependencies {
  readonly querier: QueryService;
  readonly exemplarsAndMetadata: ExemplarMetadataService;
  readonly statistics: TenantStatistics;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly estimates: QueryEstimates;
  readonly admission: QueryAdmission;
  readonly recent?: CardinalityStore | undefined;
}
