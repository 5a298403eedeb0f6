/** The one state in which a query cannot be held to the record (docs/ring.md, Limits). */
import type { RingView } from "../../src/ring/ring-view.ts";
import type { SimCluster, SimNode } from "./sim-cluster.ts";

/** An ingester has joined across a partition, and too few of those that the querier would ask have heard of it. */
export function hasJoinedUnheard(cluster: SimCluster, querier: SimNode): boolean {
  const view = querier.process?.rings.ingester.view;
  if (view === undefined || !cluster.plan.faults.some(({ kind }) => kind === "partition")) {
    return false;
  }
  const views = new Map(
    cluster.ingesters.map(({ name, process }) => [name, process?.rings.ingester.view]),
  );
  return cluster.ingesters.some(({ name }) => {
    if (knows(view, name)) return false;
    if (![...views.values()].some((other) => knows(other, name))) return false;
    const told = view.members.filter(
      ({ instance }) => instance.hasData && knows(views.get(instance.id), name),
    );
    return view.countUnits(told) < view.minSuccess;
  });
}

function knows(view: RingView | undefined, id: string): boolean {
  return view?.members.some(({ instance }) => instance.id === id && instance.hasData) ?? false;
}
