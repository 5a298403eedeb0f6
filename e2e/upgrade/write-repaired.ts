/** Has a release repair an ingester that lost its disk, and puts what the repair wrote into the fixture's tsdb directory. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { cp, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { temporaryFolder } from "../harness/folder.ts";
import { freePort } from "../harness/free-port.ts";
import { Muninn } from "../harness/muninn.ts";
import { pollUntil } from "../harness/poll.ts";
import { MIXED, MIXED_TENANT, pushMixed } from "./mixed-tenant.ts";
import { at, commonFlags } from "./model.ts";

export async function writeRepaired(checkout: string, tsdbDirectory: string): Promise<void> {
  await using folder = await temporaryFolder("repair");
  const clockOffsetMs = at(23, 5) - Date.now();
  const seedPort = await freePort();
  const start = async (name: string): Promise<Muninn> =>
    await Muninn.start({
      checkout,
      clockOffsetMs,
      dataDirectory: join(folder.path, name),
      flags: [
        ...(await commonFlags()).filter((flag) => !/nodename|bind-port|replication/.test(flag)),
        `-memberlist.nodename=${name}`,
        `-memberlist.bind-port=${name === "peer" ? seedPort : await freePort()}`,
        ...(name === "peer" ? [] : [`-memberlist.join=127.0.0.1:${seedPort}`]),
        `-ingester.ring.instance-id=${name}`,
        "-ingester.ring.replication-factor=2",
        "-blocks-storage.tsdb.ship-interval=0",
        `-blocks-storage.filesystem.dir=${join(folder.path, "blocks")}`,
      ],
    });
  await using peer = await start("peer");
  {
    await using _lost = await start("fixture");
    await pollUntil("a push to both", 120_000, () =>
      pushMixed(peer, MIXED.repaired).then(
        () => true,
        () => undefined,
      ),
    );
  }
  await rm(join(folder.path, "fixture"), { recursive: true });
  await using repaired = await start("fixture");
  const tsdb = join(folder.path, "fixture/tsdb");
  await pollUntil("the repair", 120_000, async () => {
    const state = await readFile(join(tsdb, "~repair/state.json"), "utf8").catch(() => "");
    return state.includes('"peers":[["peer"') || undefined;
  });
  await repaired.stop("SIGKILL");
  const blocks = globSync(`${MIXED_TENANT}/01*`, { cwd: tsdb });
  assert.ok(blocks.length > 0, repaired.program.output);
  for (const path of ["~repair", ...blocks]) {
    await cp(join(tsdb, path), join(tsdbDirectory, path), { recursive: true });
  }
}
