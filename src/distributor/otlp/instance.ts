/** The label `instance` of a resource that has no `service.instance.id` (docs/internals/decisions/0033-otlp-identity.md). */
import { hash } from "node:crypto";
import { compareText } from "../../base/text-order.ts";

export interface DerivedInstance {
  /** Empty if the resource says nothing about itself. */
  readonly name: string;
  /** Release 0.5.0 gave the resource this name (former-series.ts). */
  readonly formerName: () => string;
  readonly isRenamed: boolean;
  /** The resource had one of these names if a Collector has only just added some of its attributes (gained-attributes.ts). */
  readonly earlierNames: () => readonly string[];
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

/** Each matches attributes that a Collector adds together, once it has looked them up. */
const GAINED = [
  /^k8s\.namespace\./,
  /^k8s\.container\./,
  /^k8s\.cluster\./,
  /^k8s\.(?!cluster\.|pod\.name$)/,
  /^k8s\.(?!cluster\.|pod\.uid$)/,
  /^k8s\.(?!cluster\.)/,
  /^k8s\./,
  /^k8s\.(?!cluster\.)|^container\./,
  /^container\./,
  /^deployment\./,
  /^(cloud|host|os)\./,
];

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
  const shown = joined(":", place, pid);
  const name = shown + suffixOf(identifying);
  const nameWithout = (gained: RegExp): string => {
    const kept = new Map(attributes.entries().filter(([key]) => !gained.test(key)));
    return kept.size < attributes.size ? deriveInstance(kept, promoted, isReplicaKey).name : name;
  };
  return {
    name,
    earlierNames: () => [...new Set(GAINED.map(nameWithout))].filter((one) => one !== name),
    formerName: () => shown + suffixOf([...rest]),
    isRenamed: identifying.length < rest.size,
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
