import type { Bucket, ListedObject, ListOptions } from "./bucket.ts";

/** The same bucket, whose top-level listing omits some entries. They can still be read and written. */
export function filteredRoot(
  bucket: Bucket,
  isHidden: (key: string, options: ListOptions) => Promise<boolean>,
): Bucket {
  async function* listRoot(options: ListOptions = {}): AsyncGenerator<ListedObject> {
    for await (const entry of bucket.list("", options)) {
      if (!(await isHidden(entry.key, options))) yield entry;
    }
  }
  return {
    name: bucket.name,
    get: (key, sizeMaxBytes, signal) => bucket.get(key, sizeMaxBytes, signal),
    getRange: (key, offsetBytes, lengthBytes, signal) =>
      bucket.getRange(key, offsetBytes, lengthBytes, signal),
    getStream: (key, signal) => bucket.getStream(key, signal),
    put: (key, body, signal) => bucket.put(key, body, signal),
    putIf: (key, body, etag) => bucket.putIf(key, body, etag),
    attributes: (key, signal) => bucket.attributes(key, signal),
    list: (prefix, options) => (prefix === "" ? listRoot(options) : bucket.list(prefix, options)),
    delete: (key) => bucket.delete(key),
  };
}
