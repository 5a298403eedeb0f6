/** The Mimir settings whose class depends on other settings. */
import type { Setting, Settings, Unhonoured } from "../setting.ts";
import { IDLE_TARGETS } from "../targets.ts";

const RING_STORE = "ingester.ring.kvstore.store";

export function reconcile({ settings, unhonoured }: Settings): Settings {
  const overruled = overruledStores(settings);
  const all = [...settings, ...unhonoured];
  return {
    settings: settings.filter((setting) => !overruled.includes(setting)),
    unhonoured: [
      ...unhonoured.map((one) =>
        one.row.verdict === "refused" && all.some((other) => overrides(other, one))
          ? ignored(one, "overridden by another setting")
          : one,
      ),
      ...overruled.map((one) => ignored(one, `all rings use one store, that of ${RING_STORE}`)),
      ...idleTargets(settings),
    ],
  };
}

/** A flag overrides the file, and `blocks_storage` overrides `common.storage`. */
function overrides(other: Setting | Unhonoured, one: Unhonoured): boolean {
  const own = (key: string): string => key.replace(/^common\.storage\./, "blocks_storage.");
  return other.rank > one.rank && own(other.key) === own(one.key);
}

/**
 * Mimir has a store for each ring and Muninn one for all. Where they differ the ingester ring's
 * decides, and that is memberlist by default.
 */
function overruledStores(settings: readonly Setting[]): Setting[] {
  const stores = settings.filter(({ option }) => option.yaml === RING_STORE);
  const isIngesters = ({ key }: Setting): boolean => key.startsWith("ingester.");
  // Flags come after the file, so the last one of a key is in force.
  const inForce = [...new Map(stores.map((one) => [one.key, one])).values()];
  const deciding =
    stores.findLast(isIngesters) ?? inForce.find(({ value }) => value === "memberlist");
  if (deciding === undefined) return [];
  return stores.filter((one) => !isIngesters(one) && one.value !== deciding.value);
}

function idleTargets(settings: readonly Setting[]): Unhonoured[] {
  const target = settings.findLast(({ option }) => option.yaml === "target");
  if (target === undefined) return [];
  const { key, where, rank } = target;
  return target.text.split(",").flatMap((word) => {
    const reason = IDLE_TARGETS.get(word.trim());
    if (reason === undefined) return [];
    const name = `${target.name}=${word.trim()}`;
    return [{ key, name, where, rank, row: { verdict: "warned", reason } }];
  });
}

function ignored({ key, name, where, rank }: Setting | Unhonoured, reason: string): Unhonoured {
  return { key, name, where, rank, row: { verdict: "ignored", reason } };
}
