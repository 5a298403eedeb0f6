/** What a ruler without rules costs: two servers take the same pushes at the same time, one with its ruler off. */
import { buildLoad } from "../loadgen/load.ts";
import { send } from "../loadgen/sender.ts";
import { MUNINN } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const SAMPLES_PER_SECOND = 50_000;

const CPU = {
  id: "no-rules-cpu",
  what: "CPU at 50,000 samples/s with a ruler without rules ÷ with the ruler off",
  unit: "×",
};
const MEMORY = { id: "no-rules-memory", what: "The same for resident memory", unit: "×" };

export const noRules: BenchProgram = {
  name: "no-rules",
  what: "CPU and memory of a ruler without rules",
  async run({ table, scale }: BenchContext) {
    // A round takes a second, so this includes a poll of rule storage.
    const [warmUp, rounds] = [scaled(15, scale, 1), scaled(90, scale, 4)];
    const load = buildLoad({ profile: `mixed:${SAMPLES_PER_SECOND}`, rounds, endMs: Date.now() });
    await using on = await Server.start(MUNINN);
    await using off = await Server.start({
      ...MUNINN,
      arguments: async (...place) => [
        ...(await MUNINN.arguments(...place)),
        "-ruler.enabled=false",
      ],
    });
    const cpuOf = async (server: Server): Promise<number> => {
      const options = {
        url: server.writeUrl,
        tenant: MUNINN.tenant,
        samplesPerSecond: SAMPLES_PER_SECOND,
      };
      await send(load, { ...options, from: 0, to: warmUp });
      const before = server.cpuSeconds();
      await send(load, { ...options, from: warmUp, to: rounds });
      return server.cpuSeconds() - before;
    };
    const [withRuler, without] = await Promise.all([cpuOf(on), cpuOf(off)]);
    table.add(MUNINN.name, CPU, withRuler / without);
    table.add(MUNINN.name, MEMORY, on.residentBytes() / off.residentBytes());
  },
};
