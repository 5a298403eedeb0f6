/** Pages that others link to, and whose code is loaded on first use. */
export const CARDINALITY_PATH = "/cardinality";
export const MEMBERLIST_PATH = "/memberlist";
export const TENANTS_PATH = "/ingester/tenants";
export const USAGE_PATH = "/usage";
