/** The pages of blocks in object storage: those of the components that this process has. */
import type { BlocksSource } from "./blocks/blocks-source.ts";
import { COMPACTOR_TENANTS_PATH, GATEWAY_TENANTS_PATH } from "./blocks/paths.ts";
import type { CompactorPageSource } from "./compactor/compactor-source.ts";
import type { StoreGatewayPageSource } from "./store-gateway/store-gateway-source.ts";

export interface BlocksPagesSources {
  readonly blocks: BlocksSource;
  readonly storeGateway?: StoreGatewayPageSource;
  readonly compactor?: CompactorPageSource;
}

/** The first one is that of the navigation. */
export function blocksLinks({
  storeGateway,
  compactor,
}: BlocksPagesSources): (readonly [path: string, text: string])[] {
  return [
    ...(storeGateway === undefined
      ? []
      : [[GATEWAY_TENANTS_PATH, "In the bucket, on a timeline"] as const]),
    ...(compactor === undefined
      ? []
      : [[COMPACTOR_TENANTS_PATH, "Compactor: jobs and plans"] as const]),
  ];
}
