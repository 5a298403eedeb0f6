/** The data of every release also opens whole long after it was written. */
import { test } from "node:test";
import { openFixture } from "./upgrade/open-fixture.ts";

for (const fixture of ["06bb0de", "2eccfe18", "a5362bc3", "875eef48", "175eaeaa"])
  test(`data of ${fixture}, opened years later`, () => openFixture(fixture, "years later"));
