/**
 * Every key and flag of Mimir 2.0 to 3.2, which tells a Mimir setting from a typing mistake. The
 * names are those of each release's cmd/mimir/config-descriptor.json and `-help-all`, plus the
 * fields that its reference hides and a few from builds between releases.
 * What Muninn does with a name is in classes.ts.
 *
 * Notation: an unindented line lists sections, the indented lines below it list their keys.
 *
 *     section              flags begin with the section's path, written with dashes; "." is the top
 *     section=prefix       flags begin with `prefix`
 *       key                the flag is the prefix and the key, written with dashes
 *       key=name           the flag is the prefix and `name`
 *       key=-name          the flag is `name`
 *       key=               no flag
 *       key!               a boolean: its flag does not take the next word as its value
 */
import { flagOfPath } from "../../base/options/option.ts";
import { LIMIT_SECTIONS } from "./limit-sections.ts";
import { SECTIONS } from "./sections.ts";
import { SHARED_SECTIONS } from "./shared-sections.ts";

export interface MimirFlag {
  /** The YAML path that the flag sets, or its own name if there is none. */
  readonly key: string;
  readonly isBoolean: boolean;
}

const FLAGS_WITHOUT_KEY = `
  debug.block-profile-rate debug.mutex-profile-fraction ingester.stream-chunks-when-using-blocks!
  log.buffered! log.rate-limit-enabled! log.rate-limit-logs-burst-size log.rate-limit-logs-per-second
  log.rate-limit-logs-per-second-burst mem-ballast-size-bytes memberlist.transport-debug! modules!
  server.throughput.latency-cutoff server.throughput.unit`;

/** Components that Mimir's reference leaves out: any key or flag below them is accepted. */
const OPEN_SECTIONS = [
  "block_builder",
  "block_builder_scheduler",
  "compartments.read",
  "compartments.write",
  "distributor.usage_tracker_client",
  "tests",
  "usage_tracker",
];

const keys = new Set<string>(OPEN_SECTIONS);
const flags = new Map<string, MimirFlag>();

for (const word of words(FLAGS_WITHOUT_KEY)) {
  const name = word.replace("!", "");
  flags.set(name, { key: name, isBoolean: word !== name });
}
const blocks = (SECTIONS + LIMIT_SECTIONS + SHARED_SECTIONS).matchAll(
  /((?:^\S.*\n)+)((?: .*\n)+)/gm,
);
for (const [, sections = "", entries = ""] of blocks) {
  for (const section of words(sections)) {
    for (const entry of words(entries)) add(section, entry);
  }
}

function add(section: string, entry: string): void {
  const [path = "", prefix = flagOfPath(path)] = section.split("=");
  const [name = "", flag = flagOfPath(name)] = entry.replace("!", "").split("=");
  const key = below(path, name);
  keys.add(key);
  if (flag === "") return;
  const fullFlag = flag.startsWith("-") ? flag.slice(1) : below(prefix, flag);
  flags.set(fullFlag, { key, isBoolean: entry.endsWith("!") });
}

function below(section: string, name: string): string {
  return section === "." ? name : `${section}.${name}`;
}

function words(text: string): string[] {
  return text.trim().split(/\s+/);
}

export const mimirKeys: ReadonlySet<string> = keys;
export const mimirFlags: ReadonlyMap<string, MimirFlag> = flags;

export function mimirFlag(name: string): MimirFlag | undefined {
  const open = OPEN_SECTIONS.find((key) => name.startsWith(`${flagOfPath(key)}.`));
  // The type of a flag in an open section is unknown, so its value has to follow "=".
  return flags.get(name) ?? (open === undefined ? undefined : { key: open, isBoolean: true });
}
