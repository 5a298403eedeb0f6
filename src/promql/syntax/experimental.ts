/** The parts of PromQL that are experimental in Prometheus, and enabled per tenant here. */

export interface ParseOptions {
  /** Names of the experimental functions, aggregations and modifiers that are allowed; "all" allows every one. */
  readonly experimentalFunctions: readonly string[];
}

export function isEnabled(name: string, { experimentalFunctions }: ParseOptions): boolean {
  return experimentalFunctions.includes("all") || experimentalFunctions.includes(name);
}

/** The end of the error for a feature that is not enabled. */
export function howToEnable(name: string): string {
  return `add ${name} to the tenant's enabled_promql_experimental_functions (-query-frontend.enabled-promql-experimental-functions)`;
}
