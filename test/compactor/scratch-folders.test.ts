import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { JobRunner, type JobRunnerDependencies } from "../../src/compactor/jobs/job-runner.ts";
import { Scratch } from "../../src/compactor/upload/scratch.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { listTree, plant } from "../testkit/plant-files.ts";

const ULID = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

test("a start removes what jobs left, and nothing else", async () => {
  const files = new MemoryFileSystem();
  const foreign = [`/jobs/${ULID}/in/notes.txt`, `/jobs/${ULID}/index`, `/jobs/a/${ULID}/index`];
  await plant(files, foreign);
  await plant(files, [`/jobs/${ULID}/in/${ULID}/chunks/000001`, `/jobs/${ULID}/out/${ULID}/index`]);
  await new JobRunner("/jobs", { files } as unknown as JobRunnerDependencies).start();
  assert.deepEqual(await listTree(files, "/jobs"), foreign);
});

test("uploads remove their own files, and nothing else", async () => {
  const files = new MemoryFileSystem();
  const foreign = ["/uploads/1/report.pdf", `/uploads/a/${ULID}/index`];
  await plant(files, [...foreign, "/uploads/2/file", "/uploads/3/chunks/000001"]);
  const scratch = new Scratch(
    "/uploads",
    files,
    { freeBytes: async () => 100 },
    new SeededRandom(1),
  );
  await scratch.clear();
  await scratch.use(1, (folder) => plant(files, [`${folder}/file`]));
  await scratch.use(1, (folder) => plant(files, [`${folder}/meta.json`]));
  assert.deepEqual(await listTree(files, "/uploads"), foreign);
});
