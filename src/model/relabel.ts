/** Prometheus' relabelling: https://prometheus.io/docs/prometheus/latest/configuration/configuration/#relabel_config */

import { hash } from "node:crypto";
import { RE2JS } from "re2js";
import { errorMessage } from "../base/errors.ts";
import { compareText } from "../base/text-order.ts";
import { compileAnchored } from "./compiled-matcher.ts";
import type { Limits, MetricRelabelConfig } from "./limits.ts";
import { expandTemplate } from "./regex-template.ts";

/** Changes the labels (name to value, none empty) in place. False: the series is dropped. */
export type Relabel = (labels: Map<string, string>) => boolean;

type Scheme = Limits["nameValidationScheme"];
type Rule = Required<MetricRelabelConfig>;

const DEFAULTS: Rule = {
  source_labels: [],
  separator: ";",
  regex: "(.*)",
  modulus: 0,
  target_label: "",
  replacement: "$1",
  action: "replace",
};

const WITHOUT_TARGET = new Set(["keep", "drop", "labelmap", "labeldrop", "labelkeep"]);

/** Prometheus refuses these too: `labeldrop` with `source_labels` in place of `regex` would drop every label. */
const UNUSED: Readonly<Partial<Record<Rule["action"], readonly (keyof Rule)[]>>> = {
  labeldrop: ["source_labels", "separator", "modulus", "target_label", "replacement"],
  labelkeep: ["source_labels", "separator", "modulus", "target_label", "replacement"],
  keepequal: ["separator", "regex", "modulus", "replacement"],
  dropequal: ["separator", "regex", "modulus", "replacement"],
  lowercase: ["replacement"],
  uppercase: ["replacement"],
};

/** Why rules cannot run, or cannot do what they say, each as "rule 2: …". */
export function relabelProblems(configs: readonly MetricRelabelConfig[], scheme: Scheme): string[] {
  return configs.flatMap((config, index) => {
    const problem = problemOf({ ...DEFAULTS, ...config }, scheme);
    return problem === undefined ? [] : [`rule ${index + 1}: ${problem}`];
  });
}

function problemOf(rule: Rule, scheme: Scheme): string | undefined {
  const { action, target_label: target } = rule;
  try {
    RE2JS.compile(rule.regex);
    compileAnchored(rule.regex);
  } catch (error) {
    return `regex: ${errorMessage(error)}`;
  }
  const unused = UNUSED[action]?.find((key) => String(rule[key]) !== String(DEFAULTS[key]));
  if (unused !== undefined) return `the action ${action} does not take ${unused}`;
  const source = rule.source_labels.find((name) => !mayBeSent(name, scheme));
  if (source !== undefined) return `source_labels: "${source}" is not a label name`;
  const isFilter = action === "keep" || action === "drop";
  if (isFilter && rule.source_labels.length === 0 && !compileAnchored(rule.regex).testExact("")) {
    return `the action ${action} needs source_labels for its regex`;
  }
  if (WITHOUT_TARGET.has(action)) return undefined;
  if (target === "") return `the action ${action} needs target_label`;
  if (action === "hashmod" && rule.modulus === 0) return "the action hashmod needs modulus";
  const name = action === "replace" ? target.replaceAll(/\$(?:\{\w+\}|\w+)/g, "_") : target;
  return isLabelName(name, scheme) ? undefined : `target_label "${target}" is not a label name`;
}

/** For rules without `relabelProblems`. */
export function compileRelabel(configs: readonly MetricRelabelConfig[], scheme: Scheme): Relabel {
  const steps = configs.map((config) => compileRule({ ...DEFAULTS, ...config }, scheme));
  return (labels) => steps.every((step) => step(labels));
}

function compileRule(rule: Rule, scheme: Scheme): Relabel {
  const { target_label: target, replacement } = rule;
  const regex = compileAnchored(rule.regex);
  const source = (labels: Map<string, string>): string =>
    rule.source_labels.map((name) => labels.get(name) ?? "").join(rule.separator);
  switch (rule.action) {
    case "keep":
      return (labels) => regex.testExact(source(labels));
    case "drop":
      return (labels) => !regex.testExact(source(labels));
    case "keepequal":
      return (labels) => source(labels) === (labels.get(target) ?? "");
    case "dropequal":
      return (labels) => source(labels) !== (labels.get(target) ?? "");
    case "lowercase":
      return (labels) => set(labels, target, toLower(source(labels)));
    case "uppercase":
      return (labels) => set(labels, target, toUpper(source(labels)));
    case "hashmod":
      return (labels) => {
        const low = hash("md5", source(labels), "buffer").readBigUInt64BE(8);
        return set(labels, target, String(low % BigInt(rule.modulus)));
      };
    case "replace":
      return (labels) => {
        const match = regex.matcher(source(labels));
        if (!match.matches()) return true;
        const name = expandTemplate(target, match);
        return !isLabelName(name, scheme) || set(labels, name, expandTemplate(replacement, match));
      };
    case "labelmap":
      return (labels) => {
        // Sorted, so that the order in which labels came does not decide a collision.
        const found = [...labels].filter(([name]) => regex.testExact(name));
        for (const [name, value] of found.sort(([a], [b]) => compareText(a, b))) {
          const match = regex.matcher(name);
          if (match.matches()) labels.set(expandTemplate(replacement, match), value);
        }
        return true;
      };
    case "labeldrop":
    case "labelkeep":
      return (labels) => {
        for (const name of labels.keys()) {
          if (regex.testExact(name) === (rule.action === "labeldrop")) labels.delete(name);
        }
        return true;
      };
  }
}

function set(labels: Map<string, string>, name: string, value: string): true {
  if (value === "") labels.delete(name);
  else labels.set(name, value);
  return true;
}

/** Rules run before validation, so they may read names such as `service.name`. A list or a pattern is no name. */
export function mayBeSent(name: string, scheme: Scheme): boolean {
  return /^[^,;|*]+$/.test(name) && (scheme === "utf8" || !/\s/.test(name));
}

function isLabelName(name: string, scheme: Scheme): boolean {
  return scheme === "utf8" ? name !== "" : /^[a-zA-Z_]\w*$/.test(name);
}

/** Go maps one character to one character, whatever its neighbours: no final sigma, and "ß" stays. */
export function toLower(text: string): string {
  return Array.from(text, (one) => Array.from(one.toLowerCase())[0]).join("");
}

export function toUpper(text: string): string {
  return Array.from(text, (one) => {
    const upper = one.toUpperCase();
    return upper.length === one.length ? upper : one;
  }).join("");
}
