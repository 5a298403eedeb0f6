import type { Logger } from "../../../base/logger.ts";
import type { Config } from "../../../config/config.ts";
import type { LimitsSource } from "../../../model/limits.ts";
import type { Bucket } from "../../../objstore/bucket.ts";

export interface Storage {
  readonly bucket: Bucket;
  readonly config: Config;
  readonly limits: LimitsSource;
  readonly logger: Logger;
}
