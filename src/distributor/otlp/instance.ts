/** The label `instance` of a resource that has no `service.instance.id` (docs/internals/decisions/0033-otlp-identity.md). */
import { hash } from "node:crypto";
import { compareText } from "../../base/text-order.ts";

export interface DerivedInstance {
  /** Empty if the resource says nothing about itself. */
  readonly name: string;
  /** Other processes of an SDK may send the same resource. */
  readonly isShared: boolean;
}

const HASH_LENGTH = 10;

/** Resources that differ get different names, unless they differ only in attributes that are `promoted` to labels. */
export function deriveInstance(
  attributes: ReadonlyMap<string, string>,
  promoted: readonly string[],
): DerivedInstance {
  const rest = new Map([...attributes].filter(([key]) => !key.startsWith("telemetry.")));
  const take = (...keys: string[]): string => {
    const key = keys.find((one) => rest.has(one)) ?? "";
    const value = attributes.get(key) ?? "";
    return rest.delete(key) ? value : "";
  };
  const pod = take("k8s.pod.name", "k8s.pod.uid");
  // The first form is the one that the semantic conventions give a container in Kubernetes.
  const place = pod
    ? joined(".", take("k8s.namespace.name"), pod, take("k8s.container.name"))
    : take("container.id", "faas.instance") ||
      joined("/", take("host.name", "host.id"), take("container.name"));
  const pid = take("process.pid");
  for (const key of promoted) rest.delete(key);
  const others = JSON.stringify([...rest].sort(([a], [b]) => compareText(a, b)));
  const suffix = rest.size === 0 ? "" : `#${hash("sha256", others).slice(0, HASH_LENGTH)}`;
  return {
    name: joined(":", place, pid) + suffix,
    isShared: attributes.has("telemetry.sdk.name") && (place === "" || pid === ""),
  };
}

function joined(separator: string, ...parts: string[]): string {
  return parts.filter((part) => part !== "").join(separator);
}
