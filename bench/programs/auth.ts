/** What authentication costs a push. Two servers take each round in turn, so noise hits both alike. */
import { createHash, scryptSync } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { request } from "undici";
import { send } from "../loadgen/sender.ts";
import { MUNINN } from "../servers/kinds.ts";
import { Server, type ServerKind } from "../servers/server.ts";
import { saturatedLoad } from "./loads.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const CPU = {
  id: "auth-cpu",
  what: "CPU of saturated ingest with a token ÷ without authentication",
  unit: "×",
};
const FLOODED = {
  id: "auth-flood",
  what: "Ingest time with a wrong password per push ÷ with a tenantless request per push",
  unit: "×",
};

const TOKEN = "bench-token";

const GUARDED: ServerKind = {
  ...MUNINN,
  async arguments(folder, port) {
    const salt = "bench-salt12";
    const key = scryptSync("right", salt, 32, { N: 2 ** 14, r: 8, p: 5 }).toString("base64");
    const credentials = [
      { name: "agent", hash: `sha256:${createHash("sha256").update(TOKEN).digest("hex")}` },
      { name: "person", hash: `$scrypt$ln=14,r=8,p=5$${btoa(salt)}$${key.slice(0, 43)}` },
    ].map((credential) => ({ ...credential, tenants: ["*"], scopes: ["write"] }));
    const file = join(folder, "credentials.yaml");
    await writeFile(file, JSON.stringify({ credentials }));
    return [...(await MUNINN.arguments(folder, port)), `-auth.credentials-file=${file}`];
  },
};

export const auth: BenchProgram = {
  name: "auth",
  what: "ingest with a token, and beside wrong passwords, against no authentication",
  async run({ table, scale }: BenchContext) {
    const load = saturatedLoad(scale);
    await using open = await Server.start(MUNINN);
    await using guarded = await Server.start(GUARDED);
    const half = Math.ceil(load.steps.length / 2);
    const sides = [open, guarded].map((server) => ({ server, cpuSeconds: 0, floodedSeconds: 0 }));
    for (const [from, step] of load.steps.entries()) {
      for (const side of sides) {
        const { server } = side;
        const before = server.cpuSeconds();
        const target = { url: server.writeUrl, tenant: MUNINN.tenant, token: TOKEN };
        const [{ durationSeconds }] = await Promise.all([
          send(load, { ...target, from, to: from + 1 }),
          guess(server, from < half ? 0 : step.length, from),
        ]);
        if (from >= half) side.floodedSeconds += durationSeconds;
        else if (from > 0) side.cpuSeconds += server.cpuSeconds() - before;
      }
    }
    const [plain, withAuth] = sides as [(typeof sides)[0], (typeof sides)[0]];
    table.add(MUNINN.name, CPU, withAuth.cpuSeconds / plain.cpuSeconds);
    table.add(MUNINN.name, FLOODED, withAuth.floodedSeconds / plain.floodedSeconds);
  },
};

/** Each password is new. Without authentication the requests are refused for their missing tenant. */
async function guess(server: Server, count: number, round: number): Promise<void> {
  const guesses = Array.from({ length: count }, async (_, index) => {
    const authorization = `Basic ${btoa(`person:guess-${round}-${index}`)}`;
    const answer = await request(server.writeUrl, { method: "POST", headers: { authorization } });
    await answer.body.dump();
    if (answer.statusCode < 400) throw new Error("a wrong password was accepted");
  });
  await Promise.all(guesses);
}
