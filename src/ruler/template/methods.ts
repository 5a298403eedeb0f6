/** The methods of the values that `toTime` and `toDuration` return. */
import { TemplateError } from "./budget.ts";
import { type Callable, ofText } from "./callable.ts";
import { dateOf, floorMod, formatTime, SECOND_NS, timeGoString, yearDay } from "./time.ts";
import {
  byteList,
  DURATION,
  integer,
  type Struct,
  stringerText,
  TIME,
  type Value,
} from "./value.ts";

/** Go rounds times from the year 1 on. */
const YEAR_1_NS = -62_135_596_800n * SECOND_NS;
const YEAR_10000_NS = 253_402_300_800n * SECOND_NS;
const INT64_MAX = 2n ** 63n - 1n;
const RFC_3339 = "2006-01-02T15:04:05.999999999Z07:00";
/** The only location: no template function loads another. */
const UTC: Struct = {
  kind: "struct",
  type: "*time.Location",
  fields: new Map(),
  text: () => "UTC",
};

export function methodOf(value: Value, name: string): Callable | undefined {
  if (typeof value !== "object") return undefined;
  if (name === "String") {
    const text = stringerText(value);
    return text === undefined ? undefined : constant(text);
  }
  if (value.kind === "time") return timeMethod(value.ns, name);
  const isDuration = value.kind === "integer" && value.type.endsWith(DURATION);
  return isDuration ? durationMethod(value.value, name) : undefined;
}

function constant(value: Value): Callable {
  return { parameters: [], call: () => value };
}

function nanosecondsOf(value: Value): bigint {
  if (typeof value === "object" && value.kind === "time") return value.ns;
  return typeof value === "object" && value.kind === "integer" ? value.value : 0n;
}

function taking(type: string, call: (ns: bigint) => Value): Callable {
  return { parameters: [type], call: ([value]) => call(nanosecondsOf(value)) };
}

function time(ns: bigint | undefined): Value {
  if (ns !== undefined && ns >= YEAR_1_NS && ns < YEAR_10000_NS) {
    return { kind: "time", type: TIME, ns };
  }
  throw new TemplateError("the time is outside the years 1 to 9999");
}

function duration(ns: bigint): Value {
  if (ns > INT64_MAX) return integer(DURATION, INT64_MAX);
  return integer(DURATION, ns < -INT64_MAX ? -INT64_MAX - 1n : ns);
}

/** Of a value that is not negative. Halves round up. */
function multipleOf(unit: bigint, value: bigint, rounds: boolean): bigint {
  if (unit <= 0n) return value;
  const rest = value % unit;
  return value - rest + (rounds && 2n * rest >= unit ? unit : 0n);
}

function timeMethod(ns: bigint, name: string): Callable | undefined {
  const date = dateOf(ns);
  const since1970 = (unit: bigint): Callable =>
    constant(integer("int64", (ns - floorMod(ns, unit)) / unit));
  switch (name) {
    case "Format":
      return ofText((layout) => formatTime(ns, layout));
    case "GoString":
      return constant(timeGoString(ns));
    case "MarshalText":
      return constant(byteList(formatTime(ns, RFC_3339)));
    case "MarshalJSON":
      return constant(byteList(`"${formatTime(ns, RFC_3339)}"`));
    case "Location":
      return constant(UTC);
    case "In":
      return taking(UTC.type, () => time(ns));
    case "IsDST":
      return constant(false);
    case "UTC":
    case "Local":
      return constant(time(ns));
    case "Unix":
      return since1970(SECOND_NS);
    case "UnixMilli":
      return since1970(1_000_000n);
    case "UnixMicro":
      return since1970(1_000n);
    case "UnixNano":
      return since1970(1n);
    case "Year":
      return constant(BigInt(date.getUTCFullYear()));
    case "Month":
      return constant(integer("time.Month", date.getUTCMonth() + 1));
    case "Day":
      return constant(BigInt(date.getUTCDate()));
    case "Weekday":
      return constant(integer("time.Weekday", date.getUTCDay()));
    case "YearDay":
      return constant(BigInt(yearDay(date)));
    case "Hour":
      return constant(BigInt(date.getUTCHours()));
    case "Minute":
      return constant(BigInt(date.getUTCMinutes()));
    case "Second":
      return constant(BigInt(date.getUTCSeconds()));
    case "Nanosecond":
      return constant(floorMod(ns, SECOND_NS));
    case "IsZero":
      return constant(ns === YEAR_1_NS);
    case "Add":
      return taking(DURATION, (added) => time(ns + added));
    case "Sub":
      return taking(TIME, (other) => duration(ns - other));
    case "Before":
      return taking(TIME, (other) => ns < other);
    case "After":
      return taking(TIME, (other) => ns > other);
    case "Compare":
      return taking(TIME, (other) => BigInt(Math.sign(Number(ns - other))));
    case "Equal":
      return taking(TIME, (other) => ns === other);
    case "Round":
    case "Truncate":
      return taking(DURATION, (unit) =>
        time(YEAR_1_NS + multipleOf(unit, ns - YEAR_1_NS, name === "Round")),
      );
    case "AddDate":
      return {
        parameters: ["int", "int", "int"],
        call([years, months, days]) {
          const ms = date.setUTCFullYear(
            date.getUTCFullYear() + Number(years),
            date.getUTCMonth() + Number(months),
            date.getUTCDate() + Number(days),
          );
          return time(
            Number.isNaN(ms) ? undefined : BigInt(ms) * 1_000_000n + floorMod(ns, SECOND_NS),
          );
        },
      };
    default:
      return undefined;
  }
}

function durationMethod(ns: bigint, name: string): Callable | undefined {
  const sign = ns < 0n ? -1n : 1n;
  const inUnit = (unit: bigint): Callable =>
    constant(Number(ns / unit) + Number(ns % unit) / Number(unit));
  switch (name) {
    case "Hours":
      return inUnit(3_600n * SECOND_NS);
    case "Minutes":
      return inUnit(60n * SECOND_NS);
    case "Seconds":
      return inUnit(SECOND_NS);
    case "Milliseconds":
      return constant(integer("int64", ns / 1_000_000n));
    case "Microseconds":
      return constant(integer("int64", ns / 1_000n));
    case "Nanoseconds":
      return constant(integer("int64", ns));
    case "Abs":
      return constant(duration(sign * ns));
    case "Round":
    case "Truncate":
      return taking(DURATION, (unit) =>
        duration(sign * multipleOf(unit, sign * ns, name === "Round")),
      );
    default:
      return undefined;
  }
}
