import { Gauge, type Registry } from "prom-client";

/** `read` is asked at each scrape, for each setting, whether this member's file is the odd one. */
export function reportFileVersions(
  registry: Registry,
  read: () => (readonly [string, boolean])[],
): void {
  new Gauge({
    name: "muninn_file_differs",
    help: "1 if this member's credentials or runtime file is not the version that most members have, else 0.",
    labelNames: ["setting"],
    registers: [registry],
    collect() {
      for (const [setting, isOdd] of read()) this.set({ setting }, Number(isOdd));
    },
  });
}
