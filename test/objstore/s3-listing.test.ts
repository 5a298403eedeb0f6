/** Listings from a server on loopback that sends the pages it is given. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { s3Client } from "./s3-client.ts";

const TRUNCATED = "<IsTruncated>true</IsTruncated>";
const COMPLETE = "<IsTruncated>false</IsTruncated>";

const token = (text: string): string => `<NextContinuationToken>${text}</NextContinuationToken>`;
const page = (key: string, rest: string): string =>
  `<ListBucketResult><Name>metrics</Name><Contents><Key>${key}</Key></Contents>${rest}</ListBucketResult>`;

/** The last page is sent again and again. */
async function list(pages: readonly string[]): Promise<string[]> {
  let sent = 0;
  await using server = createServer((_, response) => response.end(pages[sent++] ?? pages.at(-1)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const retries = { attemptsMax: 2, delayMinMs: 1, delayMaxMs: 1 };
  const bucket = s3Client({ endpoint, accessKeyId: "key", secretAccessKey: "secret" }, { retries });
  try {
    return (await Array.fromAsync(bucket.list(""))).map(({ key }) => key);
  } finally {
    await bucket.close();
  }
}

test("a listing follows its tokens, and retries a bad page without repeating keys", async () => {
  const first = page("a", TRUNCATED + token("1"));
  assert.deepEqual(await list([first, page("b", TRUNCATED), page("b", COMPLETE)]), ["a", "b"]);
  assert.deepEqual(await list([page("a", token("1")), page("b", "")]), ["a", "b"]);
  assert.deepEqual(await list([page("a", COMPLETE + token("1"))]), ["a"]);
});

test("a listing that cannot be completed fails [slow]", async () => {
  const [one, two] = [page("a", TRUNCATED + token("1")), page("b", TRUNCATED + token("2"))];
  for (const [pages, message] of [
    [[page("a", TRUNCATED)], /no continuation token/],
    [[one, page("b", TRUNCATED + token(""))], /no continuation token/],
    [[one], /repeats a continuation token/],
    [[one, two, one], /repeats a continuation token/],
    [[one, page("a", TRUNCATED + token("2"))], /repeats a page/],
    [[page("a", "<MaxKeys>1</MaxKeys>")], /whether the listing is complete/],
    [[""], /listing it/],
    [["<html><body>Please log in</body></html>"], /listing it/],
    [[page("a", "").replace("</ListBucketResult>", "")], /listing it/],
  ] as const) {
    await assert.rejects(list(pages), { code: "object-storage-unavailable", message }, pages[0]);
  }
});

test("the server's clock is read from its responses, also from a refusal", async () => {
  await using server = createServer((_, response) => {
    response.writeHead(403, { date: new Date(Date.now() - 36_000_000).toUTCString() });
    response.end("<Error><Code>RequestTimeTooSkewed</Code></Error>");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const retries = { attemptsMax: 1, delayMinMs: 1, delayMaxMs: 1 };
  const bucket = s3Client({ endpoint, accessKeyId: "key", secretAccessKey: "secret" }, { retries });
  await assert.rejects(Array.fromAsync(bucket.list("")));
  await bucket.close();
  assert.equal(Math.round((bucket.clockOffsetMs ?? 0) / 3_600_000), -10);
});
