/** The label `instance` of a resource that has no `service.instance.id` (docs/internals/decisions/0033-otlp-identity.md). */
import { hash } from "node:crypto";
import { compareText } from "../../base/text-order.ts";

export interface DerivedInstance {
  /** Empty if the resource says nothing about itself. */
  readonly name: string;
  /** No other process sends this resource. */
  readonly namesProcess: boolean;
  readonly isFromSdk: boolean;
  /** The name leaves out an attribute in which the resources of one process may differ, such as a worker's number. */
  readonly mayHaveSiblings: boolean;
}

type Attributes = readonly (readonly [key: string, value: string])[];

const HASH_LENGTH = 10;
/** Pods and hosts of one name may run in several of these. */
const SURROUNDINGS = /^(k8s\.cluster\.name|deployment\.environment(\.name)?)$/;
/** These describe a pod, container or process. A volume is a part of its pod that has metrics of its own. */
const DESCRIBES =
  /^(k8s\.(?!volume\.)|(cloud|container|deployment|faas|host|os|process|service)\.)/;

export function isDescriptive(key: string): boolean {
  return DESCRIBES.test(key);
}

/** No Collector adds these. */
export function isSetBySdk(key: string): boolean {
  return key === "process.pid" || key.startsWith("telemetry.sdk.");
}

/** Attributes that are `promoted` to labels keep resources apart by themselves. `isReplicaKey` finds those that name an HA replica. */
export function deriveInstance(
  attributes: ReadonlyMap<string, string>,
  promoted: readonly string[],
  isReplicaKey: (key: string) => boolean,
): DerivedInstance {
  const rest = new Map([...attributes].filter(([key]) => !key.startsWith("telemetry.")));
  const take = (...keys: string[]): string => {
    const key = keys.find((one) => rest.has(one)) ?? "";
    const value = attributes.get(key) ?? "";
    return rest.delete(key) ? value : "";
  };
  const pod = take("k8s.pod.name", "k8s.pod.uid");
  // The first form is the one that the semantic conventions give a container in Kubernetes.
  const container = pod
    ? joined(".", take("k8s.namespace.name"), pod, take("k8s.container.name"))
    : take("container.id", "faas.instance");
  const place = container || joined("/", take("host.name", "host.id"), take("container.name"));
  const pid = take("process.pid");
  for (const key of promoted) rest.delete(key);
  const namesProcess = place !== "" && pid !== "";
  const isNamed = namesProcess || container !== "" || attributes.has("container.name");
  const isFromSdk = attributes.has("telemetry.sdk.name");
  // An SDK mostly has one resource, but a Collector's receiver may have one for each table of a pod's database.
  const identifies = (key: string): boolean =>
    !isNamed || SURROUNDINGS.test(key) || (!isFromSdk && !DESCRIBES.test(key));
  const identifying = [...rest].filter(([key]) => identifies(key) && !isReplicaKey(key));
  return {
    name: joined(":", place, pid) + suffixOf(identifying),
    namesProcess,
    isFromSdk,
    mayHaveSiblings: rest
      .keys()
      .some((key) => !identifies(key) && !DESCRIBES.test(key) && !isReplicaKey(key)),
  };
}

function suffixOf(attributes: Attributes): string {
  if (attributes.length === 0) return "";
  const text = JSON.stringify(attributes.toSorted(([a], [b]) => compareText(a, b)));
  return `#${hash("sha256", text).slice(0, HASH_LENGTH)}`;
}

function joined(separator: string, ...parts: string[]): string {
  return parts.filter((part) => part !== "").join(separator);
}
