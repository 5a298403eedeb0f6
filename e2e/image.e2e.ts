/** The Dockerfile without Docker: its COPY lines and its build are replayed in folders, and the result is a whole program. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { cp, readFile, symlink } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { assertWorks, copyCheckout, ROOT, shell } from "./harness/installed.ts";
import { blocksOf } from "./harness/manual.ts";

test("the files of the image are a whole program", async () => {
  const [, build = "", image = ""] = (await readFile(join(ROOT, "Dockerfile"), "utf8")).split(
    /^FROM .*$/m,
  );
  await using folder = await temporaryFolder("image");
  const [stage, root] = [join(folder.path, "build"), join(folder.path, "image")];

  const clone = join(folder.path, "clone");
  const revision = await copyCheckout(clone);
  assert.match(build, /^COPY \. \.$/m);
  const ignored = await readFile(join(clone, ".dockerignore"), "utf8");
  assert.match(ignored, /^\*$/m);
  for (const [, name = ""] of ignored.matchAll(/^!(.+)$/gm)) {
    const path = join(clone, name);
    if (existsSync(path)) await cp(path, join(stage, name), { recursive: true });
  }
  // In place of `npm ci`.
  await symlink(join(ROOT, "node_modules"), join(stage, "node_modules"));
  assert.match(build, /^RUN npm run build$/m);
  await shell(stage, "npm", "run", "build");

  for (const [, built, name = "", to = ""] of image.matchAll(
    /^COPY (--from=build \/muninn\/)?(\S+) (\S+)$/gm,
  )) {
    await cp(join(built ? stage : clone, name), join(root, to, to.endsWith("/") ? name : ""), {
      recursive: true,
    });
  }
  const entry = /^ENTRYPOINT (\[.*\])$/m.exec(image)?.[1] ?? "[]";
  const [node, launcher = "", ...flags] = JSON.parse(entry) as string[];
  assert.equal(node, "node");
  const [documented = ""] = blocksOf("start/install.md", "Container image");
  const [, more = ""] =
    /^docker run -p 127\.0\.0\.1:8080:8080 .* muninn (.*)$/m.exec(documented) ??
    assert.fail("the manual must publish the port on loopback only");
  const command = [process.execPath, join(root, launcher), ...flags, ...more.split(" ")];
  await assertWorks(command, {}, revision);
});
