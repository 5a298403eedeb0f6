/** The commands and values of docs/start/kubernetes.md. Only the rollout controller is a real process. */
import assert from "node:assert/strict";
import { readFile, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { ROOT } from "../harness/installed.ts";
import { blocksOf, runBlock } from "../harness/manual.ts";
import { WAIT_MS } from "./control-plane.ts";
import { decoded, isReady } from "./objects.ts";
import type { Release } from "./release.ts";

export async function commandsOfTheManual(release: Release): Promise<void> {
  const { folder } = release.kubelet.runtime;
  const kubeconfig = JSON.parse(await readFile(release.plane.kubeconfig, "utf8"));
  kubeconfig.contexts[0].context.namespace = release.namespace;
  await writeFile(join(folder, "kubeconfig"), JSON.stringify(kubeconfig), { mode: 0o600 });
  await symlink(join(ROOT, "deploy"), join(folder, "deploy"));
  const environment = {
    KUBECONFIG: join(folder, "kubeconfig"),
    KUBECACHEDIR: join(folder, "cache"),
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "key",
  };
  const run = ([block]: string[]): Promise<string> =>
    runBlock(block, { directory: folder, environment, timeoutMs: WAIT_MS });
  const values = parse(blocksOf("start/kubernetes.md", "Install", "yaml").join());
  const change = (more: object): Promise<void> =>
    writeFile(join(folder, "values.yaml"), stringify(Object.assign(values, more)));
  const uids = (): string[] => release.members.map(({ metadata }) => metadata.uid);
  const assertReplaced = (before: string[]): void => {
    assert.equal(release.members.filter(isReady).length, 3);
    assert.equal(new Set([...before, ...uids()]).size, 6);
  };

  release.kubelet.behaviour = ({ spec }) =>
    spec.containers[0].name === "muninn" ? "ready" : "process";
  await change({ s3: { ...values.s3, endpoint: "s3.invalid" }, rollout: { minReadySeconds: 1 } });
  assert.match(await run(blocksOf("start/kubernetes.md", "Install")), /Push to +http:\/\/muninn\./);
  assert.equal(decoded(await release.get("secrets/muninn"))["AWS_SECRET_ACCESS_KEY"], "key");
  const files = Object.values((await release.get("configmaps/muninn")).data).join();
  assert.match(files, /compactor_blocks_retention_period: 1y/);
  assert.match(files, /out_of_order_time_window: 30d/);

  const installed = uids();
  await change(parse(blocksOf("start/kubernetes.md", "Security", "yaml").join()));
  await run(blocksOf("start/kubernetes.md", "Rollouts"));
  assertReplaced(installed);
  assert.deepEqual(release.takeStops(), ["muninn-2", "muninn-1", "muninn-0"]);
  const { prometheus } = decoded(await release.get("secrets/muninn-auth"));
  assert.equal(await run(blocksOf("start/kubernetes.md", "Security")), prometheus);

  const upgraded = uids();
  await change({ tls: { http: true, rpc: true } });
  await assert.rejects(run(blocksOf("start/kubernetes.md", "Rollouts")), /could not reach new/);
  await run(blocksOf("start/kubernetes.md", "Secrets between members"));
  assertReplaced(upgraded);

  const roles = parse(blocksOf("start/kubernetes.md", "Roles and zones", "yaml").join());
  const own = { existingSecret: "own" };
  await change({ ...roles, auth: { enabled: true, ...own }, memberSecrets: own, tls: own });
  const rendered = await run(["helm template muninn deploy/helm/muninn --values values.yaml"]);
  assert.match(rendered, /name: muninn-write-c$/m);
}
