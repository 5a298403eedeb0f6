/** All functions that a rule's template can call: Go's and Prometheus'. */
import ipaddr from "ipaddr.js";
import { compareText } from "../../base/text-order.ts";
import { toLower, toUpper } from "../../model/relabel.ts";
import { quoteGo } from "../../promql/syntax/go-text.ts";
import { readDurationMs } from "../../promql/syntax/number-literal.ts";
import { TemplateError } from "./budget.ts";
import { BUILTINS, queryEscape } from "./builtins.ts";
import { type Callable, ofAny, ofText, variadic } from "./callable.ts";
import { formatG4 } from "./format.ts";
import {
  humanize,
  humanize1024,
  humanizeDuration,
  humanizeTimestamp,
  timeOf,
  toFloat,
  toInt64,
} from "./humanize.ts";
import { matches, replaceAll } from "./regex.ts";
import {
  ANY,
  DURATION,
  type GoMap,
  integer,
  type List,
  QUERY_RESULT,
  SAMPLE,
  type Struct,
  TIME,
  type Value,
} from "./value.ts";

const ARGS_DEPTH_MAX = 100;

const PROMETHEUS: Readonly<Record<string, Callable>> = {
  query: ofText((expr, context) => context.query(expr)),
  first: {
    parameters: [QUERY_RESULT],
    call([result]) {
      const [sample] = (result as List).items;
      if (sample === undefined)
        throw new TemplateError("first() called on vector with no elements");
      return sample;
    },
  },
  label: { parameters: ["string", SAMPLE], call: ([name, sample]) => labelOf(sample, name) },
  value: { parameters: [SAMPLE], call: ([sample]) => (sample as Struct).fields.get("Value") },
  strvalue: { parameters: [SAMPLE], call: ([sample]) => labelOf(sample, "__value__") },
  sortByLabel: {
    parameters: ["string", QUERY_RESULT],
    call([name, result], { budget }) {
      // In place, as in Prometheus.
      (result as List).items.sort((a, b) => {
        const left = labelOf(a, name);
        budget.spend(0.25 + left.length / 256);
        return compareText(left, labelOf(b, name));
      });
      return result;
    },
  },
  args: variadic([], argumentMap),
  match: {
    parameters: ["string", "string"],
    call: ([pattern, text], { budget }) => matches(pattern as string, text as string, budget),
  },
  reReplaceAll: {
    parameters: ["string", "string", "string"],
    call: ([pattern, replacement, text], { budget }) =>
      replaceAll(pattern as string, replacement as string, text as string, budget),
  },
  safeHtml: ofText((text) => ({ kind: "html", type: "template.HTML", text })),
  title: ofText(title),
  toUpper: ofText(toUpper),
  toLower: ofText(toLower),
  graphLink: queryLink(0),
  tableLink: queryLink(1),
  urlQueryEscape: ofText(queryEscape),
  stripPort: ofText((address) => splitHostPort(address).host),
  stripDomain: ofText(stripDomain),
  humanize: ofFloat(humanize),
  humanize1024: ofFloat(humanize1024),
  humanizeDuration: ofFloat(humanizeDuration),
  humanizePercentage: ofFloat((ratio) => `${formatG4(ratio * 100)}%`),
  humanizeTimestamp: ofFloat(humanizeTimestamp),
  toTime: ofFloat((seconds) => ({ kind: "time", type: `*${TIME}`, ns: timeOf(seconds) })),
  toDuration: ofFloat((seconds) => integer(`*${DURATION}`, toInt64(seconds * 1e9))),
  parseDuration: ofText(parseDuration),
  now: { parameters: [], call: (_, { template }) => template.timeMs / 1000 },
  externalURL: { parameters: [], call: (_, { template }) => template.externalUrl },
  pathPrefix: { parameters: [], call: (_, { template }) => pathOf(template.externalUrl) },
};

export const FUNCTIONS: ReadonlyMap<string, Callable> = new Map(
  Object.entries({ ...BUILTINS, ...PROMETHEUS }),
);

function queryLink(tab: number): Callable {
  return ofText((expr, { template: { linkTenant } }) => {
    const tenant = linkTenant === undefined ? "" : `&tenant=${queryEscape(linkTenant)}`;
    return `/graph?g0.expr=${queryEscape(expr)}&g0.tab=${tab}${tenant}`;
  });
}

function ofFloat(call: (value: number) => Value): Callable {
  return ofAny((value) => call(toFloat(value)));
}

function labelOf(sample: Value, name: Value): string {
  const labels = (sample as Struct).fields.get("Labels") as GoMap;
  return (labels.entries.get(name as string) ?? "") as string;
}

function argumentMap(args: readonly Value[]): GoMap {
  const depthOf = (value: Value): number =>
    typeof value === "object" && value.kind === "map" ? value.depth + 1 : 0;
  const depth = args.reduce((max: number, value) => Math.max(max, depthOf(value)), 0);
  if (depth > ARGS_DEPTH_MAX) throw new TemplateError(`nested more than ${ARGS_DEPTH_MAX} deep`);
  const entries = args
    .map((value, index) => [`arg${index}`, value] as const)
    .sort(([a], [b]) => compareText(a, b));
  const type = `map[string]${ANY}`;
  return { kind: "map", type, entries: new Map(entries), zero: undefined, depth };
}

/** A word goes on over digits, underscores and single apostrophes, full stops or colons. */
const WORD =
  /\p{Cased}(?:[[\p{L}\p{M}\p{Nd}\p{Pc}\p{Cf}]--[\p{sc=Han}\p{sc=Hiragana}]]|['.:·‘’](?!['.:·‘’]))*/gv;

/** Letters whose title case is not their upper case: Latin digraphs, and Greek with an iota below. */
const TITLE_LETTERS = Array.from("ǅǈǋǲᾈᾉᾊᾋᾌᾍᾎᾏᾘᾙᾚᾛᾜᾝᾞᾟᾨᾩᾪᾫᾬᾭᾮᾯᾼῌῼ");

function title(text: string): string {
  return text.replaceAll(WORD, (word) => {
    const [first = ""] = word;
    if (!/\p{Changes_When_Titlecased}/u.test(first)) return word;
    const own = TITLE_LETTERS.find((letter) => letter.toLowerCase() === first.toLowerCase());
    if (own !== undefined) return own + word.slice(first.length);
    // One letter may become two, as ß does.
    const [upper = "", ...more] = first.toUpperCase();
    return upper + more.join("").toLowerCase() + word.slice(first.length);
  });
}

/** Without a port, or if it is malformed, all of the address is the host. */
function splitHostPort(address: string): { host: string; port: string } {
  const match = /^(?:\[([^[\]]*)\]|([^:[\]]*)):([^:[\]]*)$/.exec(address);
  return { host: match?.[1] ?? match?.[2] ?? address, port: match?.[3] ?? "" };
}

function stripDomain(address: string): string {
  const { host, port } = splitHostPort(address);
  const isIp =
    host.length <= 45 &&
    (ipaddr.IPv4.isValidFourPartDecimal(host) ||
      (ipaddr.IPv6.isValid(host) && !host.includes("%")));
  if (isIp) return address;
  const [name = ""] = host.split(".", 1);
  if (port === "") return name;
  return name.includes(":") ? `[${name}]:${port}` : `${name}:${port}`;
}

function parseDuration(text: string): number {
  if (text === "") throw new TemplateError("empty duration string");
  const body = text.replace(/^-/, "");
  if (body === "0") return 0;
  if (!/^(?:\d{1,20}\D+){1,7}$/.test(body)) {
    throw new TemplateError(`not a valid duration string: ${quoteGo(body)}`);
  }
  const ms = readDurationMs(body);
  if (typeof ms === "string") throw new TemplateError(ms);
  return (body === text ? ms : 0 - ms) / 1000;
}

function pathOf(url: string): string {
  const path = /^(?:[^/?#]*\/\/[^/?#]*)?([^?#]*)/.exec(url)?.[1] ?? "";
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}
