/** The sum of the servers' own metrics whose lines begin with `prefix`. */
export async function metricOf(urls: readonly string[], prefix: string): Promise<number> {
  let sum = 0;
  for (const url of urls) {
    const lines = (await (await fetch(`${url}/metrics`)).text()).split("\n");
    for (const line of lines) {
      if (line.startsWith(prefix)) sum += Number(line.slice(line.lastIndexOf(" ")));
    }
  }
  return sum;
}
