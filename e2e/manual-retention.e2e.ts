/** The commands and settings of docs/operate/retention.md. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { blocksOf } from "./harness/manual.ts";
import { ManualSite, QUICK_COMPACTOR, QUICK_DELETION, untilAges } from "./harness/manual-site.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";

const WAIT_MS = 120_000;
const [restoreTenant, listDeletions, abandon] = blocksOf("operate/retention.md", "Undo a deletion");

describe("retention and deletion", { concurrency: 2 }, () => {
  test("a year for one tenant, then for all, and a corrected period brings the data back", async () => {
    const [forAll, forOne] = blocksOf("operate/retention.md", "Keep data for a year", "yaml");
    const [dryRun, showPeriod] = blocksOf("operate/retention.md", "Keep data for a year");
    await using site = await ManualSite.create();
    await site.fillBucket([[370], [360], [370, "app", "team-b"], [360, "app", "team-b"]]);
    const flags = [...QUICK_COMPACTOR, "-compactor.downsampling-enabled=false"];
    await using first = await site.start(flags);
    await untilAges(first, [370, 360]);
    await site.override(forOne);
    await untilAges(first, [360]);
    await untilAges(first, [370, 360], "team-b");
    assert.match(await site.run(showPeriod), /^"compactor_blocks_retention_period":"365d"$/m);
    await site.override("overrides: {}\n");
    await untilAges(first, [370, 360]);
    await first.stop();

    await site.configure(forAll);
    const listed = await site.run(dryRun);
    assert.equal(listed.match(/ mark .* the retention period is 365d/g)?.length, 2, listed);
    await using second = await site.start(flags);
    await untilAges(second, [360]);
    await untilAges(second, [360], "team-b");
  });

  test("one job expires early, and only hourly data outlives the year", async () => {
    await using site = await ManualSite.create();
    await site.fillBucket([[400], [10], [9, "debug"], [5, "debug"]]);
    await site.override(
      blocksOf("operate/retention.md", "Keep a year, and then hourly data", "yaml")[0],
    );
    await using muninn = await site.start(QUICK_COMPACTOR);
    const query = async (text: string): Promise<string> => {
      const path = `/prometheus/api/v1/query?query=${encodeURIComponent(text)}`;
      return (await muninn.request(path, { tenant: "team-a" })).body;
    };
    await pollUntil("retention to apply", WAIT_MS, async () => {
      assert.match(await query('max_over_time(m{job="debug"}[50d])'), /,"5"\]/);
      const old = await query('max_over_time(m{job="app"}[500d])');
      assert.match(old, /finer data is no longer stored/);
      assert.match(old, /,"400"\]/);
      const exact = await query('m{job="app"}[50d]');
      assert.match(exact, /,"10"\]/);
      assert.doesNotMatch(exact, /approximate/);
      return true;
    });
  });

  test("deleted series are hidden, and return when the request is abandoned", async () => {
    await using site = await ManualSite.create();
    await site.fillBucket([[4], [3, "debug"]]);
    await using muninn = await site.start([...QUICK_COMPACTOR, "-admin-api.enabled=true"]);
    await untilAges(muninn, [4, 3]);
    await site.run(blocksOf("operate/retention.md", "Delete series")[0]);
    await untilAges(muninn, [4]);
    const listed = await site.run(listDeletions);
    const [, id = ""] = /(?:series deletion |\} \()(\w{26})/.exec(listed) ?? assert.fail(listed);
    await site.run(abandon, { "01ARZ3NDEKTSV4RRFFQ69G5FAV": id });
    await untilAges(muninn, [4, 3]);
  });

  test("a wrong stretch is replaced, and no correction is accepted before that is possible", async () => {
    const [remove, finish, load] = blocksOf("operate/retention.md", "Replace wrong samples");
    await using site = await ManualSite.create();
    await using muninn = await site.start([
      ...QUICK_DELETION,
      "-compactor.block-upload-enabled=true",
    ]);
    const labels = { __name__: "m", job: "meter" };
    const fromMs = Date.now() - 600_000;
    const samplesOf = (values: number[]) =>
      values.map((value, at) => ({ timestampMs: fromMs + at * 1000, value }));
    await muninn.deliver("team-a", [{ labels, samples: samplesOf([9, 8, 1]) }]);
    {
      await using source = await Muninn.start({ dataDirectory: site.at("source") });
      await source.deliver("team-a", [{ labels, samples: samplesOf([3, 2]) }]);
      await source.flush();
    }
    const printed = await site.run(remove, {
      "2026-03-02T08:00:00Z": new Date(fromMs).toJSON(),
      "2026-03-02T09:00:00Z": new Date(fromMs + 1000).toJSON(),
    });
    const [id = ""] = /\w{26}/.exec(printed) ?? assert.fail(printed);
    await untilAges(muninn, [1]);
    const importing = () => site.run(load, { "./corrected": site.at("source/blocks/team-a") });
    const refusal = new RegExp(`series deletion ${id} is still active.* at the earliest`);
    await assert.rejects(importing(), refusal);
    await assert.rejects(
      muninn.deliver("team-a", [{ labels, samples: samplesOf([3, 2]) }]),
      refusal,
    );
    await site.run(finish, { "01ARZ3NDEKTSV4RRFFQ69G5FAV": id, "sleep 30": "sleep 0.3" });
    assert.match(await importing(), /The counts match/);
    await untilAges(muninn, [3, 2, 1]);
  });

  test("series with a label are hidden, and no longer listed", async () => {
    await using site = await ManualSite.create();
    await using muninn = await site.start(["-admin-api.enabled=true"]);
    await site.push(muninn, 0.02);
    const samples = [{ timestampMs: Date.now() - 60_000, value: 1 }];
    await muninn.deliver("team-a", [{ labels: { __name__: "m", email: "private" }, samples }]);
    await untilAges(muninn, [1, 0.02]);
    await site.run(blocksOf("operate/retention.md", "Delete series")[1]);
    await untilAges(muninn, [0.02]);
    const paths = ["labels", "label/email/values", "series?match[]=m", "cardinality/label_names"];
    for (const path of paths) {
      const { body } = await muninn.request(`/prometheus/api/v1/${path}`, { tenant: "team-a" });
      assert.doesNotMatch(body, /"(email|private)"|"error"/, path);
    }
  });

  test("a deleted tenant can be restored within the delay, and is gone after it", async () => {
    const [deleteTenant, showStatus] = blocksOf("operate/retention.md", "Delete a tenant");
    await using site = await ManualSite.create();
    await site.fillBucket([[4]]);
    await using first = await site.start(QUICK_COMPACTOR);
    await untilAges(first, [4]);
    await site.run(deleteTenant);
    await untilAges(first, []);
    assert.match(await site.run(showStatus), /"blocks_deleted":false/);
    await site.run(restoreTenant);
    await untilAges(first, [4]);
    await first.stop();

    await using _second = await site.start([...QUICK_COMPACTOR, "-compactor.deletion-delay=2ms"]);
    await site.run(deleteTenant);
    const isGone = async () =>
      (await site.run(showStatus)).includes('"blocks_deleted":true') || undefined;
    await pollUntil("the blocks to be deleted", WAIT_MS, isGone, 200);
  });
});
