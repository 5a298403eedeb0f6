/** Debian's nginx and HAProxy as reverse proxies, with their default limits. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { request } from "undici";
import { freePort } from "./free-port.ts";
import { pollUntil } from "./poll.ts";
import { Program } from "./program.ts";
import { unlessFound } from "./requirements.ts";

const NGINX = "/usr/sbin/nginx";
const HAPROXY = "/usr/sbin/haproxy";

export interface Proxy extends AsyncDisposable {
  readonly url: string;
}

export function unlessProxies(): string | false {
  return unlessFound("nginx-light", NGINX) || unlessFound("haproxy", HAPROXY);
}

/** `directives` go into its location. */
export function startNginx(folder: string, target: string, directives = ""): Promise<Proxy> {
  return startNginxWith(folder, `location / { ${directives} proxy_pass ${target}; }`);
}

/** `location` serves Muninn below `path`. */
export async function startNginxWith(folder: string, location: string, path = ""): Promise<Proxy> {
  const port = await freePort();
  const file = (name: string): string => join(folder, `nginx-${port}-${name}`);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  await writeFile(
    file("conf"),
    `daemon off; master_process off; pid ${file("pid")}; events {}
    http {
      ${temporary.map((name) => `${name}_temp_path ${file(name)};`).join(" ")}
      access_log off;
      server { listen 127.0.0.1:${port}; ${location} }
    }`,
  );
  return await started(NGINX, ["-e", "stderr", "-c", file("conf")], port, path);
}

export async function startHaproxy(folder: string, target: string): Promise<Proxy> {
  const port = await freePort();
  const file = join(folder, `haproxy-${port}.cfg`);
  await writeFile(
    file,
    `global
      maxconn 100
    defaults
      mode http
      timeout connect 5s
      timeout client 50s
      timeout server 50s
    listen muninn
      bind 127.0.0.1:${port}
      option httpchk GET /ready
      server one ${new URL(target).host} check\n`,
  );
  return await started(HAPROXY, ["-db", "-f", file], port);
}

async function started(
  command: string,
  words: readonly string[],
  port: number,
  path = "",
): Promise<Proxy> {
  const program = new Program({ name: command, command, arguments: words });
  const url = `http://127.0.0.1:${port}`;
  await pollUntil(command, 20_000, async () => {
    const { statusCode, body } = await request(`${url}${path}/ready`);
    await body.dump();
    return statusCode === 200 || undefined;
  }).catch((cause: unknown) => {
    throw new Error(`${command} did not start:\n${program.output}`, { cause });
  });
  return {
    url,
    [Symbol.asyncDispose]: async () => {
      await program.stop("SIGKILL");
    },
  };
}
