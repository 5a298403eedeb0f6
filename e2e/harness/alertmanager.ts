/** Debian's Alertmanager on loopback. It notifies nobody. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { request } from "undici";
import { stringify } from "yaml";
import { freePort } from "./free-port.ts";
import { pollUntil } from "./poll.ts";
import { Program } from "./program.ts";

export interface Alertmanager extends AsyncDisposable {
  readonly url: string;
  /** The labels of the alerts that fire. */
  firing(): Promise<Record<string, string>[]>;
}

export async function startAlertmanager(folder: string): Promise<Alertmanager> {
  const address = `127.0.0.1:${await freePort()}`;
  const file = join(folder, "alertmanager.yml");
  await writeFile(file, stringify({ route: { receiver: "none" }, receivers: [{ name: "none" }] }));
  const program = new Program({
    name: "alertmanager",
    command: "prometheus-alertmanager",
    arguments: [
      `--config.file=${file}`,
      `--storage.path=${join(folder, "alertmanager")}`,
      `--web.listen-address=${address}`,
      "--cluster.listen-address=",
    ],
  });
  const url = `http://${address}`;
  const firing = async (): Promise<Record<string, string>[]> => {
    const { body } = await request(`${url}/api/v2/alerts`);
    const alerts = (await body.json()) as { labels: Record<string, string> }[];
    return alerts.map(({ labels }) => labels);
  };
  await pollUntil("Alertmanager to be ready", 30_000, firing);
  return {
    url,
    firing,
    [Symbol.asyncDispose]: async () => {
      await program.stop("SIGKILL");
    },
  };
}
