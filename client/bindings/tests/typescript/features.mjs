// The classes `Cluster` and `SharedWallet` in Node.js, against a real cluster.
import assert from "node:assert/strict";
import { createECDH, generateKeyPairSync, randomBytes, sign } from "node:crypto";
import { afterEach, test } from "node:test";
import { runInNewContext } from "node:vm";
import * as holdfast from "holdfast";
import { checkStore, Cluster, HoldfastError, Protection, Storage, Wallet } from "holdfast";

const [endpoints, realFetch] = [process.argv[2].split(","), fetch];
const cluster = new Cluster({ endpoints });
const key = Protection.key(randomBytes(32));
const record = (name, body) => ({ name, body: Buffer.from(body) });
const text = (found) => Buffer.from(found.body).toString();
const impatient = cluster.withDeadlines({ overallMs: 300 });
afterEach(() => (globalThis.fetch = realFetch));

async function create(protection = key, storage = Storage.memory()) {
  const draft = await cluster.newWallet(storage, protection, { deviceName: "first" });
  const code = draft.recoveryCode();
  return [await draft.create(), code];
}

test("every method refuses arguments of a wrong type", async () => {
  const [wallet, code] = await create();
  const recovery = cluster.recovery(code);
  const methods = (owner) => Object.getOwnPropertyNames(owner).filter((name) => typeof owner[name] === "function");
  const calls = [wallet, cluster, recovery].flatMap((it) => methods(Object.getPrototypeOf(it)).map((name) => [it, name]));
  calls.push(...[Protection, Storage, holdfast.Login].flatMap((it) => methods(it).map((name) => [it, name])));
  for (const [owner, name] of calls.filter(([owner, name]) => name !== "constructor" && owner[name].length > 0)) {
    await assert.rejects(async () => owner[name](new ArrayBuffer(3)), TypeError, name);
  }
  const body = new Uint8Array(1);
  for (const [wrong, message] of [
    [{ name: "a", body: new ArrayBuffer(3) }, "record.body must be a Uint8Array"],
    [{ name: "a", body: [1] }, "record.body must be a Uint8Array"],
    [{ body }, "record.name must be a string"],
    [{ name: "a", body, fields: new Map([["b", "c"]]) }, "record.fields must be an object"],
    [{ name: "a", body, sharing: { policy: "synced", devices: [1] } }, "record.sharing.devices[0] must be a string"],
    [{ name: "a", body: new Int8Array(1) }, "record.body must be a Uint8Array"],
    [{ name: "a", body, shareing: {} }, "record.shareing must be one of the properties name, body, kind, fields, policy, sharing"],
    [{ name: "a\ud800", body }, "record.name must be a string without lone surrogates"],
    [{ name: "a", body, fields: { "\udc00": "b" } }, "record.fields.keys()[0] must be a string without lone surrogates"],
  ]) {
    await assert.rejects(wallet.put(wrong), { name: "TypeError", message: `SharedWallet.put: ${message}` });
  }
  await assert.rejects(cluster.open(key, key), /storage must be an instance of Storage/);
  for (const keep of [{}, { All: true }, { devices: [wallet.device()] }, { all: false, devices: [wallet.device()] }]) {
    await assert.rejects(recovery.run(Storage.memory(), key, { deviceName: "second", keep }), TypeError);
  }
  await wallet.pull();
  assert.deepEqual(wallet.list(), []);
});

test("any well-formed name and the bytes of another realm are accepted", async () => {
  const [wallet] = await create();

  await wallet.put({ name: "\ufffd😀", body: runInNewContext("Uint8Array.of(97, 98, 99).subarray(1)") });

  assert.equal(text(wallet.get("\ufffd😀")), "bc");
});

test("`Cluster` refuses an endpoint with a path, and `Wallet` ignores the path", async () => {
  const withPath = endpoints.map((endpoint) => `${endpoint}/api`);
  assert.throws(() => new Cluster({ endpoints: withPath }), { name: "HoldfastError", class: "usage", message: /a path/ });

  const wallet = await Wallet.create(withPath, "first", () => {});

  await Wallet.load(withPath, wallet.save()).sync();
});

test("replicas of one device count together in transactions", async () => {
  const [first] = await create();
  const second = await cluster.load(first.save(), key);
  const increment = (wallet) =>
    wallet.transact(async (tx) => {
      const next = Number(text(tx.get("count") ?? record("", "0"))) + 1;
      tx.put(record("count", String(next)));
      return next;
    });

  const counts = await Promise.all([first, second, first, second].map(increment));
  const failure = new RangeError("no");
  const aborted = first.transact((tx) => (tx.delete("count"), Promise.reject(failure)));

  await assert.rejects(aborted, (error) => error === failure);
  assert.deepEqual([counts.sort(), await increment(second)], [[1, 2, 3, 4], 5]);
});

test("a failed fetch leaves the outcome of a transaction in doubt, until it is resolved", async () => {
  const [wallet] = await create();
  await wallet.pull();
  await wallet.setDeadlines({ overallMs: 3000 });
  let pushed;
  globalThis.fetch = async (url, options) => {
    if (url.endsWith("/Push")) pushed ??= realFetch(url, { ...options, signal: undefined });
    return pushed ? Promise.reject(new TypeError("fetch failed")) : realFetch(url, options);
  };

  const error = await wallet.transact((tx) => tx.put(record("a", "b"))).catch((error) => error);
  await pushed;
  globalThis.fetch = realFetch;
  await wallet.setDeadlines({});

  assert.ok(error instanceof HoldfastError && error.class === "unavailable", error);
  assert.equal(await wallet.resolve(error.doubt), true);
});

test("a watch names changes and deletions, and leaving its loop aborts its request", async () => {
  const [wallet] = await create();
  const other = await cluster.load(wallet.save(), key);
  const [events, requests] = [[], []];
  globalThis.fetch = (url, options) => (url.endsWith("/Watch") && requests.push(options.signal), realFetch(url, options));
  await other.transact((tx) => tx.put(record("a", "b")));

  for await (const { kind, changed, deleted } of wallet.watch()) {
    if (kind !== "changed") continue;
    if (events.push({ changed, deleted }) === 2) break;
    assert.equal(text(wallet.get("a")), "b");
    await other.transact((tx) => tx.delete("a"));
  }

  assert.deepEqual(events, [{ changed: ["a"], deleted: [] }, { changed: [], deleted: ["a"] }]);
  assert.ok(requests.length > 0);
  await Promise.all(requests.map((signal) => signal.aborted || new Promise((done) => (signal.onabort = done))));
});

test("the iterator of a watch returns while `next` is pending", { timeout: 30_000 }, async () => {
  const [wallet] = await create();
  const isWaiting = new Promise((done) => (globalThis.fetch = () => (done(), new Promise(() => {}))));
  const events = wallet.watch()[Symbol.asyncIterator]();
  const pending = events.next();
  await isWaiting;

  assert.deepEqual([(await events.return()).done, (await pending).done], [true, true]);
});

test("a signal stops a call, and `close` ends watches and all later calls", async () => {
  const [wallet] = await create();
  const abort = new AbortController();
  globalThis.fetch = () => (abort.abort(), new Promise(() => {}));
  await assert.rejects(wallet.pull(abort.signal), { name: "AbortError" });
  globalThis.fetch = realFetch;
  await wallet.pull();

  const watching = (async () => {
    for await (const _ of wallet.watch());
  })();
  await wallet.close();

  await watching;
  assert.throws(() => wallet.list(), { class: "usage", message: /closed/ });
});

test("answers that break the limits or the protocol fail within the deadline", async () => {
  const [wallet] = await create();
  const headers = { "content-type": "application/grpc-web+proto" };
  const endless = (...first) => new ReadableStream({ start: (body) => body.enqueue(Uint8Array.of(...first)) });
  for (const [answer, message] of [
    [() => new Response(endless(0, 255, 255, 255, 255), { headers }), /too large/],
    [() => new Response(endless(128, 255, 255, 255, 255), { headers }), /trailers of the answer are too large/],
    [() => new Response(Uint8Array.of(0, 0, 0), { headers }), /ended early/],
    [() => new Response("<html>", { status: 502 }), /HTTP status 502/],
    [() => new Promise(() => {}), /no answer in time/],
  ]) {
    globalThis.fetch = async () => answer();
    await assert.rejects(impatient.load(wallet.save(), key), (error) => error instanceof HoldfastError && message.test(error.message));
  }
});

test("frames may arrive byte by byte", async () => {
  const [wallet] = await create();
  await wallet.transact((tx) => tx.put(record("a", "b")));
  const split = (chunk, body) => chunk.forEach((byte) => body.enqueue(Uint8Array.of(byte)));
  globalThis.fetch = async (...request) => {
    const response = await realFetch(...request);
    return new Response(response.body.pipeThrough(new TransformStream({ transform: split })), response);
  };

  assert.equal(text((await cluster.load(wallet.save(), key)).get("a")), "b");
});

test("keys and a store of the program keep a wallet, and their failures are errors", async () => {
  const [signing, encryption] = [generateKeyPairSync("ec", { namedCurve: "P-256" }), createECDH("prime256v1")];
  const keys = { sign: async (message) => sign("sha256", message, signing.privateKey), agree: (peer) => encryption.computeSecret(peer) };
  const point = signing.publicKey.export({ type: "spki", format: "der" }).subarray(-65);
  const protection = await Protection.outside(keys, point, encryption.generateKeys());
  const id = (table, key) => `${table}/${Buffer.from(key).toString("hex")}`;
  const newStore = (rows = new Map()) => ({
    get: (table, key) => rows.get(id(table, key))?.value,
    scan: (table, prefix) => [...rows].filter(([name]) => name.startsWith(id(table, prefix))).map(([, row]) => row),
    write: (changes) => changes.forEach((row) => (row.value ? rows.set(id(row.table, row.key), row) : rows.delete(id(row.table, row.key)))),
    flush: async () => {},
  });
  await checkStore(newStore());
  const store = newStore();
  const [first] = await create(protection, Storage.custom(store));
  await first.put(record("a", "b"));
  await first.close();

  const wallet = await cluster.open(Storage.custom(store), protection);

  assert.equal((await wallet.push()).written, 1);
  await wallet.delete("a");
  keys.sign = () => Promise.reject(new Error("the KMS is down"));
  await assert.rejects(wallet.push(), { code: "keys_unavailable", message: /the KMS is down/ });
  store.flush = () => Promise.reject(new Error("disk full"));
  await assert.rejects(wallet.put(record("a", "c")), { code: "storage_failed", message: /disk full/ });
});

test("a passphrase recovers a wallet, and a code that was not shown never becomes valid", async () => {
  const [wallet, code] = await create();
  const passphrase = holdfast.proposePassphrase();
  let handle;
  await wallet.setPassphrase(code, passphrase, (shown) => (handle = shown));
  // The test runner fails on an unhandled rejection.
  const fail = () => assert.fail("no screen");
  for (const display of [fail, async () => {}, async () => fail(), runInNewContext("async () => {}")]) {
    await assert.rejects(wallet.renewCode(cluster.recovery(code), { all: true }, display), { code: "callback_failed" });
  }
  assert.equal((await wallet.push()).commits, 0);

  const access = await cluster.passphraseAccess(handle, passphrase);
  const recovered = await access.run(Storage.memory(), key, { deviceName: "second", keep: { all: false } });

  assert.equal(recovered.id(), wallet.id());
  assert.ok((await recovered.history()).length > 1);
  await assert.rejects(wallet.pull(), { class: "refused", code: "member_inactive" });
});

test("an export moves records with their fields to another wallet", async () => {
  const [[from], [to]] = await Promise.all([create(), create()]);
  await from.put({ ...record("a", "b"), fields: { label: "car" } });

  const { file, password } = await from.exportWallet();
  await to.importWallet(file, password);

  assert.deepEqual([text(to.get("a")), to.get("a").fields], ["b", { label: "car" }]);
  assert.throws(() => to.get("missing"), { class: "refused", code: "no_such_record" });
});
