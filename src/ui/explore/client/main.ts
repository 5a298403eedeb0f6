/** Where the bundle begins. */
import { Explorer } from "./explorer.ts";

new Explorer().start();
