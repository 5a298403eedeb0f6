import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { planGroup } from "../../src/ruler/plan.ts";
import { sourceLink } from "../../src/ruler/source-link.ts";
import { storedGroup } from "../../src/ruler/store/source.ts";
import { groupOf } from "./fixture.ts";

function linkFor(externalUrl: string, grafanaUrl = ""): string {
  const group = groupOf({ name: "g", rules: [{ alert: "A", expr: "up" }] });
  const stored = storedGroup("t", "ns", group);
  const plan = planGroup(stored, defaultConfig().limits, 60_000);
  return sourceLink({ externalUrl, grafanaUrl, multitenancyEnabled: false }, plan, "up % 2");
}

test("a source link begins with the external URL, which may be a path", () => {
  for (const url of ["https://example.org/ü", "http://[::1]:8080", "/a%20b", "localhost:8080"])
    assert.equal(linkFor(`${url}/`), `${url}/?query=up+%25+2`);
});

test("an alert has no source link rather than one for which Alertmanager rejects the batch", () => {
  for (const url of [
    "muninn.example.org",
    "10.0.0.1:8080",
    "http://muninn:$PORT",
    "http://muninn/100%",
    " http://muninn",
    "http://muninn\n",
    "http://{host}",
  ])
    assert.equal(linkFor(url), "", url);
  assert.equal(linkFor("http://muninn", "http://grafana:$PORT"), "");
});
