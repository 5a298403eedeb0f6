import { instantiateKernel } from "./module.ts";

interface Exports {
  readonly exponentialBound: (index: number, schema: number) => number;
}

let kernel: Exports | undefined;

/** The upper bound of a positive bucket, rounded as Prometheus rounds it. */
export function exponentialBound(index: number, schema: number): number {
  kernel ??= instantiateKernel<Exports>();
  return kernel.exponentialBound(index, schema);
}
