/** How tightly operators hold, the loosest first. */
const BINARY_LEVELS: readonly (readonly string[])[] = [
  ["or"],
  ["and", "unless"],
  ["==", "!=", "<=", "<", ">=", ">", "</", ">/"],
  ["+", "-"],
  ["*", "/", "%", "atan2"],
  ["^"],
];

export const BINARY_OPERATORS: readonly string[] = BINARY_LEVELS.flat();

/** A sign holds as tightly as a product: `-a ^ b` is `-(a ^ b)`. */
export const SIGN_LEVEL = 4;
/** The one that groups from the right. */
export const POWER_LEVEL = 5;

/** -1: no operator between two operands. */
export function levelOf(type: string): number {
  return BINARY_LEVELS.findIndex((types) => types.includes(type));
}
