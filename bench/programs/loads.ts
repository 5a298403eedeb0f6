/** The loads that several budgets are about. */
import { buildLoad, type Load } from "../loadgen/load.ts";
import { buildRealisticLoad } from "../loadgen/realistic-load.ts";
import { scaled } from "./program.ts";

/** 100,000 series × 60 rounds, as fast as a server takes them. */
export function saturatedLoad(scale: number): Load {
  const rounds = scaled(60, Math.sqrt(scale), 3);
  return mixedLoad(scaled(100_000, scale, 1000), rounds);
}

/** 100,000 series × 15 rounds, for a sender that keeps to a rate. */
export function pacedLoad(scale: number): Load {
  const rounds = scaled(15, Math.sqrt(scale), 4);
  return mixedLoad(scaled(100_000, scale, 5000), rounds);
}

/** 1,000,000 series × 6 rounds. */
export function manySeriesLoad(scale: number): Load {
  return mixedLoad(scaled(1_000_000, scale, 5000), 6);
}

/** 100,000 series over 200 connections, in shuffled batches of 100 to 500. */
export function realisticLoad(scale: number, rounds: number): Load {
  return buildRealisticLoad({
    seriesCount: scaled(100_000, scale, 2000),
    rounds: scaled(rounds, Math.sqrt(scale), 3),
    connections: scaled(200, scale, 4),
    endMs: Date.now(),
  });
}

function mixedLoad(seriesCount: number, rounds: number): Load {
  return buildLoad({ profile: `mixed:${seriesCount}`, rounds, endMs: Date.now() });
}
