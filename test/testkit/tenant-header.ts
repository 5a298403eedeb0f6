const OPERATOR_PATH =
  /^\/(?:ingester\/|distributor\/|ruler\/(?:rule_groups|tenants|ring)|(?:status|config|ready)$)/;

/** For a fixture that acts as both a tenant and the operator, whose requests name no tenant. */
export function tenantHeader(path: string, tenant: string): Record<string, string> {
  return OPERATOR_PATH.test(path) ? {} : { "x-scope-orgid": tenant };
}
