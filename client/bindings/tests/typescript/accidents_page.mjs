// The script of the page in accidents.mjs.
import * as holdfast from "holdfast/light";
import * as React from "react";
import { createRoot } from "react-dom/client";
import * as Vue from "vue";

/** Counts the page's requests and writes, with and without their outcome. The page hangs at number `hangsAt`. */
const moments = { count: 0, hangsAt: Infinity };
const never = new Promise(() => {});

function hangsNow() {
  moments.count += 1;
  if (moments.count === moments.hangsAt) globalThis.onHang();
  return moments.count >= moments.hangsAt;
}

const realFetch = fetch;
globalThis.fetch = async (...request) => {
  if (hangsNow()) return never;
  const response = await realFetch(...request);
  return hangsNow() ? never : response;
};

const realTransaction = IDBDatabase.prototype.transaction;
IDBDatabase.prototype.transaction = function (stores, mode, options) {
  const transaction = realTransaction.call(this, stores, mode, options);
  if (mode !== "readwrite") return transaction;
  const hang = (event) => event.stopImmediatePropagation();
  if (hangsNow()) {
    transaction.addEventListener("abort", hang);
    queueMicrotask(() => transaction.abort());
  }
  transaction.addEventListener("complete", (event) => hangsNow() && hang(event));
  return transaction;
};

const app = {
  holdfast,
  moments,
  Vue,
  React,
  createRoot,

  async prepare({ endpoints, name = "user", takeOver, deadlines }) {
    await holdfast.init("/light.wasm");
    app.profile = await holdfast.IndexedDbProfile.open(name, { takeOver });
    app.place = [app.profile.storage, app.profile.protection];
    app.cluster = new holdfast.Cluster({ endpoints }, deadlines);
  },

  /** As README does. */
  async resume() {
    app.wallet = await app.cluster.open(...app.place);
    try {
      app.wallet.summary();
    } catch {
      await app.wallet.pull();
    }
  },

  async create() {
    const draft = await app.cluster.newWallet(...app.place, { deviceName: "created" });
    localStorage.code = draft.recoveryCode();
    app.wallet = await draft.create();
    return localStorage.code;
  },

  async recover(code) {
    app.wallet = await app.cluster.recovery(code).run(...app.place, { deviceName: "recovered", keep: { all: true } });
  },

  async join() {
    const joining = await app.cluster.join(...app.place, { deviceName: "paired" });
    globalThis.onInvitation(joining.invitation());
    await joining.connect();
    app.wallet = await joining.finish();
  },

  async erase(name) {
    await app.profile.close();
    await holdfast.IndexedDbProfile.delete(name);
  },

  put: (name, text) => app.wallet.put({ name, body: new TextEncoder().encode(text) }),
  putNoise: (name, length) => app.wallet.put({ name, body: Uint8Array.from({ length }, () => Math.random() * 256) }),
  push: () => app.wallet.push(),
  pull: () => app.wallet.pull(),
  names: () => app.wallet.list().map(({ record }) => record.name),

  async nextEvent(kind) {
    app.watch ??= app.wallet.watch();
    for (;;) {
      const event = await app.watch.next();
      if (event.kind === kind) return event;
    }
  },
};

globalThis.app = app;
