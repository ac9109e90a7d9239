// The calls of a back end: key-value, bound states, changing endpoints, and recoveries that distrust the cluster.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { afterEach, test } from "node:test";
import { Cluster, loadKeyValue, Protection, stateBind, stateForgetHead, stateIsBound, Storage } from "holdfast";

const [endpoints, realFetch] = [process.argv[2].split(","), fetch];
const cluster = new Cluster({ endpoints });
const key = Protection.key(randomBytes(32));
const bytes = (text) => new TextEncoder().encode(text);
const addDevice = (recovery) => recovery.run(Storage.memory(), key, { deviceName: "second", keep: { all: true } });
afterEach(() => (globalThis.fetch = realFetch));

async function create() {
  const draft = await cluster.newWallet(Storage.memory(), key, { deviceName: "first" });
  const code = draft.recoveryCode();
  return [await draft.create(), code];
}

async function replicas() {
  const [wallet] = await create();
  return [wallet.keyValue(), (await cluster.load(wallet.save(), key)).keyValue()];
}

test("another replica reads each write at once", async () => {
  const [store, replica] = await replicas();

  const version = await store.put("a", bytes("1"));

  assert.deepEqual(await replica.get("a"), { name: "a", value: bytes("1"), version });
  assert.deepEqual([await replica.delete("a"), await store.get("a"), await store.delete("a")], [true, undefined, false]);
  await assert.rejects(store.put("a", "text"), TypeError);
});

test("a secret file gives shared commits, transactions and watches", async () => {
  const store = await loadKeyValue(readFileSync("secret.json"));
  const [version] = await Promise.all(["p/a", "q", "r"].map((name) => store.put(name, bytes("1"))));
  assert.ok(store.wallet().summary().seq < 4);

  const events = [];
  for await (const { kind, name, entry } of store.watch("p/")) {
    events.push(`${kind} ${entry?.version ?? name}`);
    if (kind === "online") await store.wallet().update((tx) => tx.keyValue().deleteIf("p/a", version));
    if (kind === "deleted") break;
  }

  assert.deepEqual(events, [`put ${version}`, "online undefined", "deleted p/a"]);
});

test("a reader gets, lists and watches, but does not write", async () => {
  const [owner] = await create();
  await owner.keyValue().put("a", bytes("1"));
  const reader = (await cluster.load(await owner.addReader("reports"), Protection.fileMode())).keyValue();

  assert.deepEqual([(await reader.get("a")).value, (await reader.list("")).entries.length], [bytes("1"), 1]);
  for await (const { name } of reader.watch("")) {
    assert.equal(name, "a");
    break;
  }
  await assert.rejects(reader.put("a", bytes("2")), { message: /is a reader/ });
});

test("instances share the wallet of a user", async () => {
  const [rows, options] = [new Map(), { key: randomBytes(32) }];
  const table = {
    read: async (user) => rows.get(user),
    swap: (user, old, row) => String(rows.get(user)) === String(old) && Boolean(rows.set(user, row)),
  };
  const [one, other] = await Promise.all([0, 1].map(() => cluster.users(table, options).open("ada")));

  await one.put("a", bytes("1"));

  assert.deepEqual((await other.get("a")).value, bytes("1"));
  await assert.rejects(cluster.users(table, { key: randomBytes(32) }).open("ada"), { code: "wrong_key" });
});

test("a head that cannot be stored is a warning on the console", async (context) => {
  const warn = context.mock.method(console, "warn", () => {});
  let row;
  const table = { read: async () => row, swap: (_user, _old, next) => Boolean((row = next)) };
  const store = await cluster.users(table, { key: randomBytes(32) }).open("ada");
  table.swap = () => assert.fail("the database is down");

  await store.put("a", bytes("1"));

  assert.match(warn.mock.calls[0].arguments[0], /saved state not stored/);
});

test("a deleted value is restored and purged", async () => {
  const [wallet] = await create();
  await wallet.keyValue().put("a", bytes("good"));
  await wallet.keyValue().delete("a");

  assert.equal(await wallet.undo(wallet.replaced()[0].number), "a");
  await wallet.push();

  assert.deepEqual([(await wallet.keyValue().get("a")).value, await wallet.purge("a")], [bytes("good"), 1]);
});

test("an upload outlasts the limit of silence, and a firewall ends a call", async () => {
  const [wallet] = await create();
  const uploads = [];
  globalThis.fetch = async (url, request) => {
    if (url.endsWith("/Push")) {
      await new Promise((arrive) => setTimeout(arrive, 7000));
      uploads.push(wallet.progress().map((one) => one.isUpload));
    }
    return realFetch(url, request);
  };
  await wallet.keyValue().put("scan", new Uint8Array(200_000));
  assert.deepEqual(uploads, [[true]]);

  globalThis.fetch = async () => new Response("<html>", { status: 403 });
  await assert.rejects(wallet.pull(), { code: "usage", message: /HTTP status 403/ });
});

test("a swap needs the present version", async () => {
  const [store, replica] = await replicas();
  const first = await store.putIf("a", bytes("1"), undefined);
  const second = await replica.putIf("a", bytes("2"), first);

  const mismatch = { class: "refused", code: "version_mismatch" };
  for (const stale of [undefined, first]) await assert.rejects(store.putIf("a", bytes("3"), stale), mismatch);
  await assert.rejects(store.deleteIf("a", first), mismatch);
  await store.deleteIf("a", second);

  assert.equal(await replica.get("a"), undefined);
});

test("an empty value differs from a missing one, and its version survives JSON", async () => {
  const [store, replica] = await replicas();

  const version = JSON.parse(JSON.stringify(await store.put("empty", bytes(""))));

  assert.deepEqual([(await replica.get("empty")).value, await replica.get("missing")], [bytes(""), undefined]);
  await assert.rejects(replica.putIf("empty", bytes("1"), undefined), { code: "version_mismatch" });
  await assert.rejects(replica.putIf("missing", bytes("1"), version), { code: "version_mismatch" });
  assert.notEqual(await replica.putIf("empty", bytes("1"), version), version);
});

test("a listing has pages", async () => {
  const [store, replica] = await replicas();
  await Promise.all(["b/3", "a", "b/1", "c", "b/2"].map((name) => store.put(name, bytes(""))));

  const first = await replica.list("b/", undefined, 2);
  const last = await replica.list("b/", first.next);

  const names = (page) => page.entries.map((entry) => entry.name);
  assert.deepEqual([names(first), names(last), last.next], [["b/1", "b/2"], ["b/3"], undefined]);
});

test("a write whose responses are all lost resolves its outcome itself", async () => {
  const [wallet] = await create();
  await wallet.setDeadlines({ overallMs: 6000 });
  globalThis.fetch = async (url, options) => {
    const response = await realFetch(url, options);
    return url.endsWith("/Push") ? Promise.reject(new TypeError("fetch failed")) : response;
  };

  const version = await wallet.keyValue().putIf("a", bytes("1"), undefined);

  assert.deepEqual([(await wallet.keyValue().get("a")).version, wallet.summary().seq], [version, 2]);
  assert.deepEqual(await wallet.update((tx) => [tx.info("a").version, tx.delete("a")]), [1, true]);
});

test("a write that cannot learn its outcome has a doubt, and does not replace a later write", async () => {
  const [wallet] = await create();
  const other = (await cluster.load(wallet.save(), key)).keyValue();
  await wallet.pull();
  await wallet.setDeadlines({ overallMs: 3000 });
  let pushed;
  globalThis.fetch = async (url, options) => {
    if (url.endsWith("/Push")) pushed ??= realFetch(url, { ...options, signal: undefined });
    return pushed ? Promise.reject(new TypeError("fetch failed")) : realFetch(url, options);
  };

  const error = await wallet.keyValue().put("a", bytes("1")).catch((error) => error);
  await pushed;
  globalThis.fetch = realFetch;
  await wallet.setDeadlines({});
  await other.put("a", bytes("2"));

  assert.deepEqual([error.code, await wallet.resolve(error.doubt)], ["unknown_outcome", true]);
  assert.deepEqual((await wallet.keyValue().get("a")).value, bytes("2"));
});

test("a bound state opens only in its context, and an unbound one migrates", async () => {
  const [wallet] = await create();
  const [unbound, ada] = [wallet.save(), bytes("ada")];
  const bound = wallet.saveFor(ada);

  assert.deepEqual([stateIsBound(unbound), stateIsBound(bound)], [false, true]);
  await assert.rejects(cluster.loadFor(unbound, key, ada), { class: "usage" });
  for (const state of [bound, stateBind(unbound, key, ada), stateForgetHead(bound, key)]) {
    assert.equal((await cluster.loadFor(state, key, ada)).id(), wallet.id());
    await assert.rejects(cluster.loadFor(state, key, bytes("eve")), { class: "usage" });
    await assert.rejects(cluster.load(state, key), { class: "usage" });
  }
});

test("a running watch follows new settings", { timeout: 60_000 }, async () => {
  const [writer] = await create();
  const moving = new Cluster({ endpoints: [endpoints[0]] });
  const watch = (await moving.load(writer.save(), key)).watch();
  assert.equal((await watch.next()).kind, "online");
  const hasMoved = new Promise((done) => {
    globalThis.fetch = (url, options) => {
      if (url === `${endpoints[1]}/holdfast.v1.Wallets/Watch`) done();
      return realFetch(url, options);
    };
  });

  moving.setSettings({ endpoints: [endpoints[1]] });
  await hasMoved;
  await writer.keyValue().put("a", bytes("1"));

  let event;
  for await (event of watch) if (event.kind === "changed") break;
  assert.deepEqual(event.changed, ["a"]);
});

test("a comparison code is the oldest acceptable version", async () => {
  const [[wallet, code], [other]] = await Promise.all([create(), create()]);
  const [recovery, forked] = [cluster.recovery(code), other.comparisonCode()];
  await other.keyValue().put("a", bytes(""));

  assert.throws(() => recovery.atLeast("1-0000"), { class: "usage" });
  await assert.rejects(addDevice(recovery.atLeast(forked)), { class: "integrity", code: "fork" });
  await assert.rejects(addDevice(recovery.atLeast(other.comparisonCode())), { class: "integrity", code: "rollback" });
  assert.equal((await addDevice(recovery.atLeast(wallet.comparisonCode()))).id(), wallet.id());
});

test("an unreadable record names its signer, and can be deleted", async () => {
  const [code, signer] = readFileSync("unreadable", "utf8").split("\n");
  const wallet = await addDevice(cluster.recovery(code));

  const found = await wallet.examineUnreadable();
  assert.deepEqual(found.map((one) => one.signer.id), [signer]);

  await wallet.deleteUnreadable(found[0].record);
  assert.deepEqual([(await wallet.push()).removed, wallet.unreadable()], [1, []]);
  await wallet.revoke(signer);
  assert.equal(wallet.revokedBy(signer), wallet.device());
});
