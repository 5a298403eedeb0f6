/** The seed of every randomized test: fixed, so that a run is repeatable, unless `SEED` gives another. */
export const SEED = Number(process.env["SEED"] || 20_261_221);

if (!Number.isSafeInteger(SEED)) {
  throw new Error(`SEED must be an integer, not "${process.env["SEED"]}"`);
}
