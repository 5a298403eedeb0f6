/** In a federated query, each tenant's series are deduplicated by its own labels. One list holds them all. */

/** No tenant ID has it. */
const SEPARATOR = "\0";

/** The entry for a label that applies only to series with this `__tenant_id__`. */
export function replicaLabelOf(tenant: string, name: string): string {
  return tenant + SEPARATOR + name;
}

export function hasTenantEntries(entries: readonly string[]): boolean {
  return entries.some((entry) => entry.includes(SEPARATOR));
}

/** The label names that apply to a tenant's series. */
export function replicaLabelsFor(entries: readonly string[], tenant: string): string[] {
  const own = tenant + SEPARATOR;
  return entries.flatMap((entry) => {
    if (entry.startsWith(own)) return entry.slice(own.length);
    return entry.includes(SEPARATOR) ? [] : entry;
  });
}
