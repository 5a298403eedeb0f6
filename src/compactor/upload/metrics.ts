import { Counter, Gauge, type Registry } from "prom-client";

export interface UploadMetrics {
  readonly blocks: Counter<"user">;
  readonly bytes: Counter<"user">;
  readonly files: Counter<"user">;
  readonly validations: Gauge;
}

export function uploadMetrics(registry: Registry): UploadMetrics {
  const registers = [registry];
  return {
    blocks: new Counter({
      name: "cortex_block_upload_api_blocks_total",
      help: "Blocks that were completed through the upload API.",
      labelNames: ["user"],
      registers,
    }),
    bytes: new Counter({
      name: "cortex_block_upload_api_bytes_total",
      help: "Bytes of the blocks that were completed through the upload API.",
      labelNames: ["user"],
      registers,
    }),
    files: new Counter({
      name: "cortex_block_upload_api_files_total",
      help: "Files of the blocks that were completed through the upload API.",
      labelNames: ["user"],
      registers,
    }),
    validations: new Gauge({
      name: "cortex_block_upload_validations_in_progress",
      help: "Uploaded blocks that are being validated.",
      registers,
    }),
  };
}
