/** What cluster bootstrap needs from the process that it runs in. */
import type { Registry } from "prom-client";
import type { Clock } from "../base/clock.ts";
import type { FileSystem, VolumeFiles } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import type { Network } from "../base/network.ts";
import type { Random } from "../base/random.ts";
import type { Config } from "../config/config.ts";

export interface Context {
  readonly config: Config;
  /** YAML paths of the options that the operator has set. */
  readonly explicit: ReadonlySet<string>;
  readonly machine: {
    readonly clock: Clock;
    readonly random: Random;
    readonly fileSystem: FileSystem;
    readonly network: Network;
    readonly hostName: string;
    readonly volumeId?: (paths: VolumeFiles) => Promise<string | undefined>;
    readonly logger: Logger;
  };
  readonly registry: Registry;
}
