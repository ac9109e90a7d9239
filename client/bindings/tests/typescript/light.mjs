// A light and a full device share a wallet with a received credential. parties.json describes issuer and verifier.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as full from "holdfast/full";
import * as light from "holdfast/light";

const { issuer, verifier } = JSON.parse(readFileSync("parties.json"));
const headers = { authorization: `Bearer ${readFileSync(verifier.token_file, "utf8").trim()}`, "content-type": "application/json" };
const post = async (url, body) => (await fetch(url, { method: "POST", headers, body })).text();
const note = (name, text) => ({ name, body: Buffer.from(text) });
const REFUSED = { code: "usage", message: /has a received credential/ };

/** The rows of one device, which either entry point can open. */
function newProfile() {
  const rows = new Map();
  const idOf = (table, key) => `${table}/${Buffer.from(key).toString("hex")}`;
  const store = {
    get: (table, key) => rows.get(idOf(table, key))?.value,
    scan: (table, prefix) => [...rows].filter(([id]) => id.startsWith(idOf(table, prefix))).map(([, row]) => row),
    write(changes) {
      for (const row of changes) row.value ? rows.set(idOf(row.table, row.key), row) : rows.delete(idOf(row.table, row.key));
    },
    flush() {},
  };
  return (entry) => ({
    cluster: new entry.Cluster({ endpoints: process.argv[2].split(",") }),
    place: [entry.Storage.custom(store), entry.Protection.fileMode()],
  });
}

function open(profile, entry) {
  const { cluster, place } = profile(entry);
  return cluster.open(...place);
}

/** A full phone, and a light browser with its profile. */
async function twoDevices() {
  const first = newProfile()(full);
  const draft = await first.cluster.newWallet(...first.place, { deviceName: "phone" });
  const code = draft.recoveryCode();
  const phone = await draft.create();
  await phone.setVerifierAnchors(readFileSync(issuer.anchor));
  const profile = newProfile();
  const { cluster, place } = profile(light);
  const browser = await cluster.recovery(code).run(...place, { deviceName: "browser", keep: { all: true } });
  await phone.pull();
  return { phone, browser, profile };
}

async function receive(wallet) {
  const holder = wallet.holder();
  const [received] = await holder.receive(await holder.offer(await post(`${issuer.url}/control/offers`)), undefined, { name: "card" });
  return received;
}

async function present(wallet) {
  const { link } = JSON.parse(await post(`${verifier.url}/v1/verifications`, readFileSync(verifier.query_file)));
  const holder = wallet.holder();
  await holder.present(await holder.request(link));
  await wallet.push();
}

test("the light entry point has no credentials and no passphrases", () => {
  const { SharedWallet, Cluster, Holder, proposePassphrase } = light;

  const missing = [Holder, proposePassphrase, SharedWallet.prototype.setPassphrase, Cluster.prototype.passphraseAccess];

  assert.deepEqual(missing, [undefined, undefined, undefined, undefined]);
});

test("an edit in place is refused, because it would store nothing", async () => {
  const { browser } = await twoDevices();
  await browser.put(note("list", "old"));
  const read = browser.get("list");
  const edited = structuredClone(read);
  edited.body = Buffer.from("new");

  await assert.rejects(browser.putEdited(edited, edited), { class: "usage", code: "invalid_argument" });
  await browser.putEdited(edited, read);

  assert.equal(Buffer.from(browser.get("list").body).toString(), "new");
});

test("a light device refuses each change of a received credential", async () => {
  const { phone, browser } = await twoDevices();
  await receive(phone);
  await browser.pull();
  const card = browser.get("card");

  await assert.rejects(browser.put(note("card", "mine")), REFUSED);
  await assert.rejects(browser.put({ ...card, name: "twin" }), REFUSED);
  await assert.rejects(browser.putEdited({ ...card, fields: { folder: "home" } }, card), REFUSED);
  await assert.rejects(browser.share("card", { policy: "device-only" }), REFUSED);
  await assert.rejects(browser.settle("card"), REFUSED);
  await assert.rejects(browser.delete("card"), REFUSED);
  await assert.rejects(browser.batch([], ["card"]), REFUSED);
  await assert.rejects(browser.update((transaction) => transaction.delete("card")), REFUSED);
  await assert.rejects(browser.keyValue().put("card", Buffer.from("mine")));

  assert.equal(browser.summary().changes, 0);
  assert.deepEqual(card, phone.get("card"));
});

test("a credential survives a light device's note with the same name", async () => {
  const { phone, browser } = await twoDevices();
  await browser.put(note("card", "written offline"));
  const { copies } = await receive(phone);

  await browser.push();
  for (const take of [undefined, 1]) await assert.rejects(browser.settle("card", take), REFUSED);
  await assert.rejects(browser.delete("card"), REFUSED);

  await phone.pull();
  await phone.settle("card");
  const cards = phone.list().map(({ record }) => phone.batchInfo(record.name)).filter(Boolean);
  assert.deepEqual(cards.map(({ unused }) => unused), [copies]);
});

test("a stale light device brings back no used copy", async () => {
  const { phone, browser, profile } = await twoDevices();
  const { copies } = await receive(phone);
  await browser.pull();
  await present(phone);

  await browser.put(note("shopping", "milk"));
  await browser.push();
  await browser.reencrypt();
  await browser.close();

  await phone.pull();
  assert.equal(phone.batchInfo("card").unused, copies - 1);
  assert.equal((await open(profile, full)).batchInfo("card").unused, copies - 1);
});

test("an edit that the full entry point has left does not bring back a deleted credential", async () => {
  const { phone, browser, profile } = await twoDevices();
  await receive(phone);
  await browser.close();
  const before = await open(profile, full);
  await before.pull();
  await before.put({ ...before.get("card"), fields: { folder: "home" } });
  await before.close();
  await present(phone);
  await phone.delete("card");
  await phone.push();

  const after = await open(profile, light);
  await after.push();

  await phone.pull();
  assert.deepEqual(phone.list(), []);
  const [kept] = after.replaced();
  assert.equal(after.replacedValue(kept.number).fields.folder, "home");
  await assert.rejects(after.undo(kept.number), /cannot restore/);
});
