// Merges, a restart during a push, tampering and errors through the class `Wallet`.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { ClusterError, Wallet } from "holdfast";

const [endpoints, code, realFetch] = [process.argv[2].split(","), readFileSync(0, "utf8"), fetch];
/** The number of `envelope` in `PullReply`. */
const ENVELOPE_FIELD = 6;
const text = (wallet, ...which) => new TextDecoder().decode(wallet.get(...which));
let phone = await Wallet.addDevice(endpoints, "phone", code);
const tablet = await Wallet.addDevice(endpoints, "tablet", code);

// The app is saved while its commit is on the way, and never sees the answer.
let saved;
phone.setField("licence", "colour", "blue");
phone.put("note", "phone");
globalThis.fetch = (url, options) => ((saved = url.endsWith("/Push") ? phone.save() : saved), realFetch(url, options));
await phone.sync();
phone = Wallet.load(endpoints, saved);
phone.setField("licence", "colour", "red");

tablet.setField("licence", "label", "car");
tablet.put("note", "tablet");
tablet.put("photo", new Uint8Array(1 << 20));
tablet.delete("greeting");
await Promise.all([phone.sync(), tablet.sync()]);
await phone.sync();
assert.deepEqual(phone.entries().map(({ name, conflicts }) => [name, conflicts]), [["licence", 0], ["note", 1], ["photo", 0]]);
assert.deepEqual([text(phone, "note"), text(phone, "note", 1)], ["phone", "tablet"]);
phone.settle("note", 1);
await phone.sync();

/** Splits a response of gRPC-Web into its frames, each with its five first bytes. */
async function frames(response) {
  const found = [];
  for (let rest = Buffer.from(await response.arrayBuffer()); rest.length > 0; rest = rest.subarray(found.at(-1).length)) {
    found.push(rest.subarray(0, 5 + rest.readUInt32BE(1)));
  }
  return found;
}

// A proxy withholds the records of a pull.
const isEnvelope = (frame) => frame[5] >> 3 === ENVELOPE_FIELD;
globalThis.fetch = async (url, options) => {
  const response = await realFetch(url, options);
  if (!url.endsWith("/Pull")) return response;
  return new Response(Buffer.concat((await frames(response)).filter((frame) => frame[0] || !isEnvelope(frame))), response);
};
await assert.rejects(tablet.sync(), { message: /altered entries/, class: "integrity" });
globalThis.fetch = realFetch;

let ownCode;
const own = await Wallet.create(endpoints, "first", (code) => (ownCode = code));
own.put("a", "b");
await own.sync();
assert.equal(text(await Wallet.addDevice(endpoints, "second", ownCode), "a"), "b");
await assert.rejects(Wallet.addDevice(endpoints, "third", "ABCD"), /28 letters/);

// The cluster never gets a wallet whose code was not stored.
const refuse = async (code) => ((ownCode = code), Promise.reject(new RangeError("disk full")));
await assert.rejects(Wallet.create(endpoints, "first", refuse), RangeError);
await assert.rejects(Wallet.addDevice(endpoints, "second", ownCode), (error) => error instanceof ClusterError && error.code === "denied");

// Synchronous calls work during a sync, and a wrong type changes nothing.
const syncing = own.sync();
own.put("during", "sync");
await syncing;
for (const call of [
  () => own.put("a", new ArrayBuffer(3)),
  () => own.put("a", {}),
  () => own.put(1, "b"),
  () => own.setField("a", "field", 1),
  () => own.get("a", "1"),
  () => own.settle("a", -1),
  () => own.delete(),
  () => Wallet.load(endpoints, own.save().buffer),
  () => Wallet.load(endpoints[0], own.save()),
]) {
  assert.throws(call, TypeError);
}
await assert.rejects(Wallet.create(endpoints, "first"), TypeError);
await assert.rejects(Wallet.addDevice(endpoints, "third"), TypeError);
assert.deepEqual([text(own, "a"), text(own, "during")], ["b", "sync"]);
assert.throws(() => Wallet.load(endpoints, own.save().subarray(0, 99)), /no wallet that this version has saved/);

// An endpoint without a port, as that of a proxy at the page's origin.
globalThis.fetch = (url, options) => {
  assert.equal(new URL(url).origin, "https://127.0.0.1");
  return realFetch(new URL(new URL(url).pathname, endpoints.at(-1)), options);
};
await Wallet.load(["https://127.0.0.1"], own.save()).sync();
