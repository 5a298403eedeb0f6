/** The Helm chart on a real control plane, with pods as local processes: no containers, scheduler, volumes, ingress or network policies. */
import { test } from "node:test";
import { unlessInstalled } from "./harness/requirements.ts";
import { lifeOfACluster, splitRoles } from "./kubernetes/clusters.ts";
import { ControlPlane, KUBERNETES_PROGRAMS } from "./kubernetes/control-plane.ts";
import { commandsOfTheManual } from "./kubernetes/manual.ts";
import { Release, releasedChart } from "./kubernetes/release.ts";
import {
  badImageAndFix,
  changeOfLayout,
  everyTarget,
  failureInMidRollout,
  fixWhileAllAreDown,
  orphanedPods,
  upgradeBesideUnreadyPod,
  zonesTakeTurns,
} from "./kubernetes/rollouts.ts";
import { fillCompileCache } from "./kubernetes/runtime.ts";
import { PREVIOUS, unlessHistory } from "./upgrade/release.ts";

const SCENARIOS: Record<string, (release: Release, oldChart: string) => Promise<void>> = {
  "an upgrade while pod 0 is not ready stops no other pod": upgradeBesideUnreadyPod,
  "pods keep their settings when their StatefulSet is created again": orphanedPods,
  "a pod that fails during a rollout holds it up": failureInMidRollout,
  "a bad image takes one pod down, and its fix replaces that pod first": badImageAndFix,
  "a fix reaches pods that are all down": fixWhileAllAreDown,
  "a whole zone rolls together, two zones never": zonesTakeTurns,
  "no change of roles removes ingesters that were not told to flush": changeOfLayout,
  "each target is admitted at the level restricted": everyTarget,
  "no sample is lost by an upgrade, 3 → 4 → 3 pods and a start from all down": lifeOfACluster,
  "a new install of separate roles serves pushes, queries and rules, and scales down": splitRoles,
  "the commands of the manual install, upgrade and secure a release": commandsOfTheManual,
};

test("the chart on Kubernetes", {
  skip: unlessInstalled("helm", "kubectl", ...KUBERNETES_PROGRAMS) || unlessHistory(),
  // They mostly wait, each in its own namespace.
  concurrency: true,
}, async (t) => {
  await using plane = new ControlPlane();
  await Promise.all([plane.start(), fillCompileCache()]);
  const previous = await releasedChart(plane.folder, PREVIOUS.commit);
  // The chart of 0.4.0 is the last that installed without a listen address or a secret.
  const open = await releasedChart(plane.folder, "875eef48");
  await Promise.all(
    Object.entries(SCENARIOS).map(([name, scenario], at) =>
      t.test(name, async () => {
        await using release = await Release.create(plane, `scenario-${at}`);
        await scenario(release, scenario === upgradeBesideUnreadyPod ? open : previous);
      }),
    ),
  );
});
