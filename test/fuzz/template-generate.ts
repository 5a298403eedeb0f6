/** Random templates, most of which parse. */
import type { Chance } from "./chance.ts";

const NUMBERS =
  "0 1 2 -1 65 1000 0x1F 1_000 'é' 0.0 -0.0 0.5 1.5 2.5 0.125 -3.75 999.95 1e6 1e21 1e-5 59.999 86461.5 1.7e9 123456.0 5e-324 1e300 $value".split(
    " ",
  );
const TEXTS = [
  '""',
  '"a"',
  '"up"',
  '"NaN"',
  '"-Inf"',
  '"1h5m"',
  '"a.b:80"',
  '"[::1]:80"',
  '"é ß\\n"',
  "`x_y it's`",
  "$labels.n",
  "$labels.text",
  "$labels.instance",
  "$labels.none",
  "$externalURL",
];
const OTHERS = [
  "true",
  "false",
  "nil",
  "$labels",
  ".Value",
  "$x",
  '(query "none")',
  '(first (query "m")).Labels',
];
const OF_NUMBER =
  "humanize humanize1024 humanizeDuration humanizePercentage humanizeTimestamp toTime|print".split(
    " ",
  );
const OF_TEXT =
  "title toUpper toLower stripPort stripDomain graphLink parseDuration html js urlquery len safeHtml".split(
    " ",
  );
const OF_ANY = "and or not eq ne lt le gt ge index slice print println args len".split(" ");
const PATTERNS = ['"a*"', '"(\\\\w+)\\\\.(?P<n>.*)"', '""', '"^.|$"', '"\\\\b"', '"(?i)É|e"'];

export function randomTemplate(chance: Chance): string {
  return `{{ $x := ${operand(chance, 1)} }}${list(chance, 2)}`;
}

function list(chance: Chance, depth: number): string {
  return Array.from({ length: 1 + chance.below(2) }, () => statement(chance, depth)).join(" ; ");
}

function statement(chance: Chance, depth: number): string {
  const action = (inside: string): string =>
    `${chance.pick(["{{", "{{ ", "{{- "])}${inside}${chance.pick(["}}", " }}", " -}}"])}`;
  const value = pipeline(chance, depth);
  const kind = depth === 0 ? 9 : chance.below(12);
  const body = (): string => list(chance, depth - 1);
  if (kind < 2) {
    const keyword = kind === 0 ? "if" : "with";
    const otherwise = chance.pick(["else", `else ${keyword} ${operand(chance, 0)}`]);
    return action(`${keyword} ${value}`) + body() + action(otherwise) + body() + action("end");
  }
  if (kind === 2) {
    const head = `range ${chance.pick(["", "$x := ", "$k, $x := ", "$x = "])}${chance.pick(["$labels", "3", "$x", "args 1 2"])}`;
    const jump = chance.pick(["", "{{break}}", "{{if $x}}{{continue}}{{end}}"]);
    return `${action(head)}{{.}}${jump}${body()}${action("else")}none${action("end")}`;
  }
  return action(kind === 3 ? `$x = ${value}` : value);
}

function verb(chance: Chance): string {
  const flags = chance.pick(["", "", "", "+", "-", "0", " ", "#", "+0"]);
  const size = chance.pick(["", "", "8"]) + chance.pick(["", "", ".0", ".1", ".2", ".4", ".20"]);
  return `%${flags}${size}${chance.pick(Array.from("vvvsddfffggeEGqxXobtcUT"))}`;
}

function pipeline(chance: Chance, depth: number): string {
  const any = (): string => operand(chance, depth);
  switch (chance.below(8)) {
    case 0:
      return `${chance.pick(chance.below(4) === 0 ? TEXTS : NUMBERS)} | ${chance.pick(OF_NUMBER)}`;
    case 1:
      return `${chance.pick(OF_TEXT)} ${chance.below(4) === 0 ? any() : chance.pick(TEXTS)}`;
    case 2:
      return `${chance.pick(OF_ANY)} ${Array.from({ length: 1 + chance.below(3) }, any).join(" ")}`;
    case 3:
      return `reReplaceAll ${chance.pick(PATTERNS)} "<$1|\${n}$0>" ${chance.pick(TEXTS)}`;
    case 4:
      return any();
    default:
      return `printf "${verb(chance)}" ${any()}`;
  }
}

function operand(chance: Chance, depth: number): string {
  if (depth > 0 && chance.below(5) === 0) return `(${pipeline(chance, depth - 1)})`;
  return chance.pick(chance.pick([NUMBERS, NUMBERS, NUMBERS, TEXTS, TEXTS, OTHERS]));
}
