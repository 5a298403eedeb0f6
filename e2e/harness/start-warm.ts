import { Muninn, type MuninnOptions } from "./muninn.ts";
import { Api } from "./query.ts";

/** For tests of caches. A query bypasses them if the first load of the bucket index takes over a second, so another one loads it. */
export async function startWarm(tenant: string, options: MuninnOptions): Promise<Muninn> {
  const muninn = await Muninn.start(options);
  await new Api(`${muninn.url}/prometheus`, tenant).instant("no_such_metric", Date.UTC(2020, 0));
  return muninn;
}
