/**
 * npm run bench:compare -- [NAME…] [--with=FOLDER] [--rounds=3] [--scale=1]
 *
 * Runs programs in turns on this checkout and on the last release, or on a built checkout, and names the figures that got worse.
 */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { buildRelease, PREVIOUS } from "../e2e/upgrade/release.ts";
import { type Figure, FigureTable, format } from "./figure.ts";
import { compare, LOSS_MAX } from "./losses.ts";
import { ingest } from "./programs/ingest.ts";
import { queries } from "./programs/queries.ts";
import { restart } from "./programs/restart.ts";
import { smallQueries } from "./programs/small-queries.ts";
import { baselineOf, MUNINN } from "./servers/kinds.ts";

const PROGRAMS = [ingest, restart, queries, smallQueries];

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    with: { type: "string", default: PREVIOUS.version },
    rounds: { type: "string", default: "3" },
    scale: { type: "string", default: "1" },
  },
});
const [rounds, scale] = [Number(values.rounds), Number(values.scale)];
const chosen = PROGRAMS.filter(
  ({ name }) => positionals.length === 0 || positionals.includes(name),
);
const isRelease = values.with === PREVIOUS.version;
const isKnown = isRelease || existsSync(join(values.with, "bin/muninn.js"));
if (!isKnown || chosen.length < positionals.length || !(rounds >= 1 && scale > 0)) {
  const names = PROGRAMS.map(({ name }) => name);
  console.error(
    `usage: npm run bench:compare -- [${names.join("|")}]… [--with=FOLDER] [--rounds=N] [--scale=N]`,
  );
  process.exit(2);
}

const baseline = baselineOf(isRelease ? await buildRelease() : resolve(values.with));

const figures: Figure[] = [];
for (const program of chosen) {
  for (let round = 0; round < rounds; round++) {
    const table = new FigureTable();
    const servers = round % 2 === 0 ? [MUNINN, baseline] : [baseline, MUNINN];
    await program.run({ servers, table, scale });
    figures.push(...table.figures);
  }
}

const rows = compare(figures, MUNINN.name, baseline.name);
console.log(`\nmedians of ${rounds} rounds, now and in ${values.with}:`);
for (const { id, unit, now, before } of rows)
  console.log(`${id.padEnd(28)} ${format(now)} · ${format(before)} ${unit}`);
const losses = rows.filter(({ isLoss }) => isLoss).map(({ id }) => id);
const what = `over ${100 * LOSS_MAX} % worse than in ${values.with}`;
console.log(losses.length === 0 ? `nothing is ${what}` : `warning: ${what}: ${losses.join(", ")}`);
