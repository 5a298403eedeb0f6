/**
 * The runtime file, read: per-tenant limits and this process' instance limits. Several files are one: a later one
 * wins key by key. Anything wrong makes the whole reading fail, so that limits never change by half.
 *
 *     overrides:
 *       <tenant>: { <limit>: <value> }
 *     distributor_limits: { <instance limit>: <value> }
 *     ingester_limits: { <instance limit>: <value> }
 */
import { isMap, isScalar, type Node } from "yaml";
import { pushAll } from "../base/arrays.ts";
import { type Option, whyInert } from "../base/options/option.ts";
import { shortDigest } from "../base/short-digest.ts";
import { maskUrls } from "../base/url-secrets.ts";
import type { Limits } from "../model/limits.ts";
import { limitFaults } from "./checks.ts";
import {
  type Classified,
  classify,
  inertWarnings,
  refusals,
  unhonouredWarnings,
} from "./classify.ts";
import { unexpandedProblem } from "./expand-env.ts";
import { closest, KeyTable } from "./key-table.ts";
import { limitWarnings } from "./limit-warnings.ts";
import { classOfKey } from "./mimir/classes.ts";
import type { FileVersion } from "./partial-write.ts";
import { limitOptions } from "./print.ts";
import { readMapping } from "./read-yaml.ts";
import { alertmanagerProblems } from "./ruler-settings.ts";
import { type Config, placedOptions } from "./schema.ts";
import { ranks, type Setting, type Unhonoured } from "./setting.ts";
import { overrideProblem } from "./tenant-checks.ts";
import { valueWarnings } from "./value-checks.ts";
import { lacksHaTracker, NO_HA_TRACKER } from "./warnings.ts";
import { isEmpty, shownKey, YamlFile } from "./yaml-file.ts";

export interface InstanceLimits {
  readonly distributor: Config["distributor"]["instanceLimits"];
  readonly ingester: Config["ingester"]["instanceLimits"];
}

export interface RuntimeConfig {
  /** Full limits of the tenants that have overrides. */
  readonly tenants: ReadonlyMap<string, Limits>;
  readonly instanceLimits: InstanceLimits;
}

/** What holds where the files say nothing. */
export interface RuntimeDefaults extends InstanceLimits {
  readonly limits: Limits;
  readonly auth: Config["auth"];
  readonly target: Config["target"];
  readonly ruler: Config["ruler"];
  readonly lacksHaTracker: boolean;
}

export interface NamedText {
  readonly path: string;
  readonly text: string;
}

export interface RuntimeLoaded extends RuntimeConfig {
  readonly warnings: readonly string[];
  /** Of the tenants' overrides as pages show them, secrets masked. Instance limits may differ from machine to machine. */
  readonly digest: string;
  /** One for each file, in their order. */
  readonly versions: readonly FileVersion[];
}

export type RuntimeReading = (RuntimeLoaded | { readonly errors: readonly string[] }) & {
  readonly classified: readonly Classified[];
};

export function runtimeDefaults(
  config: Pick<Config, "limits" | "auth" | "ruler" | "target" | "distributor" | "ingester">,
): RuntimeDefaults {
  return {
    limits: config.limits,
    auth: config.auth,
    target: config.target,
    ruler: config.ruler,
    lacksHaTracker: lacksHaTracker(config),
    distributor: config.distributor.instanceLimits,
    ingester: config.ingester.instanceLimits,
  };
}

const limitKeys = new KeyTable("limits");
const instanceKeys = {
  distributor_limits: new KeyTable("distributor.instance_limits"),
  ingester_limits: new KeyTable("ingester.instance_limits"),
};

/** Top-level keys that only Mimir's runtime file has. */
const MIMIR_KEYS = ["multi_kv_config", "ingester_stream_chunks_when_using_blocks"];

type Values = Map<Option, unknown>;

export function readRuntimeFiles(
  files: readonly NamedText[],
  defaults: RuntimeDefaults,
): RuntimeReading {
  const reader = new RuntimeReader();
  for (const file of files) reader.read(file);
  return reader.result(defaults);
}

/** `key:` and nothing else. An explicit `null` is meant. */
function isBlank(value: Node | null): boolean {
  return value === null || (isScalar(value) && value.value === null && !value.source);
}

/**
 * A blank key that may hide a retention period: the last one, as in a file that is cut off, or one that a template has failed to
 * fill.
 */
function blankKey(
  file: YamlFile,
  map: Node | null | undefined,
  path: readonly string[] = [],
  isLast = true,
): string | undefined {
  if (!isMap(map) || path.length > 2) return undefined;
  const named = (keyNode: Node, key: string): string =>
    `${file.where(keyNode)}: ${[...path, key].join(".")}`;
  const lastKey = isLast ? map.items.at(-1)?.key : undefined;
  for (const { key, keyNode, value } of file.entries(map)) {
    const isSuspect = keyNode === lastKey || /^overrides$|^compactor_.*retention/.test(key);
    if (isSuspect && isBlank(value)) return named(keyNode, key);
    const inner = blankKey(file, value, [...path, key], keyNode === lastKey);
    if (inner !== undefined) return inner;
  }
  return undefined;
}

class RuntimeReader {
  readonly #errors: string[] = [];
  readonly #warnings: string[] = [];
  readonly #settings: Setting[] = [];
  readonly #unhonoured: Unhonoured[] = [];
  readonly #versions: FileVersion[] = [];
  readonly #tenants = new Map<string, { values: Values; where: string }>();
  readonly #instance: Values = new Map();

  read({ path, text }: NamedText): void {
    const file = new YamlFile(path, text);
    const root = file.root();
    const first = this.#settings.length;
    const entries = root === undefined ? [] : [...file.entries(root)];
    for (const { key, keyNode, value } of entries) {
      if (key === "overrides") this.#readTenants(file, value);
      else if (key === "distributor_limits" || key === "ingester_limits") {
        this.#readInto(this.#instance, file, value, { keys: instanceKeys[key], prefix: key });
      } else this.#readOther(file, key, keyNode);
    }
    pushAll(this.#errors, file.problems);
    pushAll(this.#warnings, file.warnings);
    this.#versions.push({
      text,
      isEmpty: root === undefined,
      isBare: entries.length === 1 && entries[0]?.key === "overrides" && isEmpty(entries[0].value),
      blankKey: blankKey(file, root),
      names: new Set(this.#settings.slice(first).map(({ name }) => name)),
    });
  }

  #readOther(file: YamlFile, key: string, keyNode: Node): void {
    const row = MIMIR_KEYS.includes(key) ? classOfKey(key, () => "") : undefined;
    if (row !== undefined) {
      this.#unhonoured.push({
        key,
        name: key,
        where: file.where(keyNode),
        rank: ranks.ownKey,
        row,
      });
      return;
    }
    const nearest = closest(key, ["overrides", ...Object.keys(instanceKeys), ...MIMIR_KEYS]);
    const hint = nearest === undefined ? "" : `; did you mean ${nearest}?`;
    file.problem(keyNode, `${shownKey(key)}: unknown key${hint}`);
  }

  #readTenants(file: YamlFile, value: Node | null): void {
    if (isEmpty(value)) return;
    if (!isMap(value)) {
      file.problem(value, "overrides: must be a mapping of tenants to limits");
      return;
    }
    for (const { key: tenant, keyNode, value: limits } of file.entries(value)) {
      const known = this.#tenants.get(tenant);
      const values: Values = known?.values ?? new Map();
      this.#tenants.set(tenant, { values, where: file.where(keyNode) });
      this.#readInto(values, file, limits, { keys: limitKeys, prefix: `overrides.${tenant}` });
    }
  }

  #readInto(
    values: Values,
    file: YamlFile,
    map: Node | null,
    { keys, prefix }: { readonly keys: KeyTable; readonly prefix: string },
  ): void {
    if (isEmpty(map)) return;
    if (!isMap(map)) {
      file.problem(map, `${prefix}: must be a mapping of limits to values`);
      return;
    }
    const expand = (text: string, where: string, name: string, option?: Option): string => {
      const problem = unexpandedProblem(text, option);
      if (problem !== undefined) this.#errors.push(`${where}: ${name}: ${problem}`);
      return text;
    };
    const { settings, unhonoured } = readMapping(file, map, { keys, prefix: `${prefix}.`, expand });
    pushAll(this.#settings, settings);
    pushAll(this.#unhonoured, unhonoured);
    for (const { option, value } of settings) {
      // An override that does nothing stays out of the limits, which pages and metrics show as in force.
      if (whyInert(option) === undefined) values.set(option, value);
    }
  }

  result(defaults: RuntimeDefaults): RuntimeReading {
    const tenants = new Map<string, Limits>();
    const given = { settings: this.#settings, unhonoured: this.#unhonoured };
    const classified = classify(given);
    const errors = [...this.#errors, ...refusals(given)];
    for (const [tenant, { values, where }] of this.#tenants) {
      const limits = limitsWith(values, defaults.limits);
      tenants.set(tenant, limits);
      const problem = overrideProblem(tenant, defaults.auth);
      if (problem !== undefined) errors.push(`${where}: overrides.${tenant}: ${problem}`);
      for (const { key, message } of limitFaults(limits, defaults.limits)) {
        errors.push(`${where}: overrides.${tenant}.${key}: ${message}`);
      }
      if (limits.rulerAlertmanagerClientConfig !== defaults.limits.rulerAlertmanagerClientConfig) {
        for (const text of alertmanagerProblems(defaults, limits)) {
          errors.push(`${where}: overrides.${tenant}.ruler_alertmanager_client_config: ${text}`);
        }
      }
      for (const { key, message } of limitWarnings(limits, defaults.limits)) {
        this.#warnings.push(`overrides.${tenant}.${key}: ${message}`);
      }
    }
    if (errors.length > 0) return { errors: errors.map(maskUrls), classified };
    for (const setting of this.#settings) {
      for (const { message } of valueWarnings([setting])) {
        this.#warnings.push(`${setting.where}: ${setting.name}: ${message}`);
      }
    }
    const ha = this.#settings.find(
      ({ key, value }) => key === "limits.accept_ha_samples" && value === true,
    );
    if (ha !== undefined && defaults.lacksHaTracker) {
      this.#warnings.push(`${ha.where}: ${ha.name}: ${NO_HA_TRACKER}`);
    }
    return {
      tenants,
      instanceLimits: instanceLimitsWith(this.#instance, defaults),
      warnings: [...this.#warnings, ...inertWarnings(given.settings), ...unhonouredWarnings(given)],
      versions: this.#versions,
      digest: shortDigest(
        [...this.#tenants]
          .flatMap(([tenant, { values }]) =>
            [...values].map(([{ yaml, kind }, value]) =>
              maskUrls(JSON.stringify([tenant, yaml, kind.print(value)])),
            ),
          )
          .sort(),
      ),
      classified,
    };
  }
}

function limitsWith(values: Values, defaults: Limits): Limits {
  const given = limitOptions
    .filter(({ option }) => values.has(option))
    .map(({ option, name }) => [name, values.get(option)]);
  return Object.freeze({ ...defaults, ...(Object.fromEntries(given) as Partial<Limits>) });
}

function instanceLimitsWith(values: Values, defaults: InstanceLimits): InstanceLimits {
  const given = (component: string) =>
    Object.fromEntries(
      placedOptions
        .filter(({ option, place }) => place[0] === component && values.has(option))
        .map(({ option, place }) => [place[2], values.get(option)]),
    ) as object;
  return Object.freeze({
    distributor: Object.freeze({ ...defaults.distributor, ...given("distributor") }),
    ingester: Object.freeze({ ...defaults.ingester, ...given("ingester") }),
  });
}
