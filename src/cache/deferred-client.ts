import type { CacheClient } from "./cache-client.ts";

/** A client that opens its connection with the first call, so that a start does not load what it may not need. */
export function deferredClient(open: () => Promise<CacheClient>): CacheClient {
  let opened: Promise<CacheClient> | undefined;
  let listener: (error: Error) => void = () => undefined;
  let isClosed = false;
  const client = (): Promise<CacheClient> => {
    opened ??= open().then((opening) => {
      opening.onError((error) => listener(error));
      if (isClosed) opening.close();
      return opening;
    });
    // A certificate that cannot be read now may be there the next time.
    opened.catch(() => {
      opened = undefined;
    });
    return opened;
  };
  return {
    get: async (key) => (await client()).get(key),
    set: async (key, value, ttlMs) => (await client()).set(key, value, ttlMs),
    onError: (told) => {
      listener = told;
    },
    close: () => {
      isClosed = true;
      opened?.then(
        (opening) => opening.close(),
        () => undefined,
      );
    },
  };
}
