/** Pages that this process serves, for a browser. */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { ClusterSources } from "../../src/ui/cluster/cluster-pages.ts";
import type { PagesSources } from "../../src/ui/pages.ts";
import { fakeBlocksPages } from "../ui/blocks-fixture.ts";
import { clusterPages } from "../ui/cluster-fixture.ts";
import { fakeRules } from "../ui/rules-fixture.ts";

export interface Site {
  readonly url: string;
  stop(): Promise<void>;
}

export async function servePages(
  cluster: Partial<ClusterSources>,
  sources: Partial<PagesSources> = {},
): Promise<Site> {
  const { server } = clusterPages(cluster, {
    blocks: fakeBlocksPages(),
    rules: fakeRules(),
    ...sources,
  });
  const { port } = await server.listen();
  return {
    url: `http://127.0.0.1:${port}`,
    stop: async () => {
      // A browser holds connections open that nothing is asked on; its clock is not ours, so cut them.
      const stopped = server.shutdown();
      server.app.server.closeAllConnections();
      await stopped;
    },
  };
}

/** Another site, with one page. */
export async function serveHtml(text: string): Promise<Site> {
  const server = createServer((_request, response) => {
    response.setHeader("content-type", "text/html").end(text);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  return {
    url: `http://localhost:${port}`,
    stop: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}
