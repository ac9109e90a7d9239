// The exports of the entry points with credentials.

import { type Update, Updates } from "./facade.js";
import { iterate } from "./iterate.js";

export * from "./common.js";
export { type Entry, Wallet } from "./wallet.js";

declare module "./facade.js" {
  interface Updates {
    /** Leaving the loop ends the automatic updates. */
    [Symbol.asyncIterator](): AsyncIterator<Update>;
  }
}

Updates.prototype[Symbol.asyncIterator] = iterate<Update>;
