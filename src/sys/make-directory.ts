import { mkdir, stat } from "node:fs/promises";
import { dirname } from "node:path";

/** Others may remove an empty parent at any moment. */
const ATTEMPTS = 100;

/** With its parents. Node's recursive `mkdir` never ends if a parent exists and still gives ENOENT, as /proc does. */
export async function makeDirectory(path: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await makeOne(path);
    } catch (error) {
      const isMissing = (error as NodeJS.ErrnoException).code === "ENOENT";
      if (!isMissing || attempt === ATTEMPTS || dirname(path) === path) throw error;
    }
    await makeDirectory(dirname(path));
  }
}

async function makeOne(path: string): Promise<void> {
  try {
    await mkdir(path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") throw error;
    // Some file systems answer EROFS or EPERM for a directory that exists.
    const found = await stat(path).catch((gone: unknown) => {
      throw code === "EEXIST" ? gone : error;
    });
    if (!found.isDirectory()) throw error;
  }
}
