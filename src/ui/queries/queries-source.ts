import type { QueryOverview } from "../../api/api-server.ts";

/** Where the pages about queries get what they show. */
export interface QueriesPagesSource extends QueryOverview {
  nowMs(): number;
}
