// Receives, renews and presents a credential, with the issuer and the verifier that parties.json describes.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Cluster, Protection, Storage } from "holdfast";

const { issuer, verifier } = JSON.parse(readFileSync("parties.json"));
const headers = { authorization: `Bearer ${readFileSync(verifier.token_file, "utf8").trim()}`, "content-type": "application/json" };
const call = async (url, body) => (await fetch(url, { method: body ? "POST" : "GET", headers, body: JSON.stringify(body) })).text();

test("a credential is received after a login, renewed and presented", async () => {
  const cluster = new Cluster({ endpoints: process.argv[2].split(",") });
  const wallet = await (await cluster.newWallet(Storage.memory(), Protection.fileMode(), { deviceName: "first" })).create();
  await wallet.setTrustAnchors(readFileSync(issuer.anchor));
  await wallet.setVerifierAnchors(readFileSync(issuer.anchor));
  const attestKeys = ({ count }) => assert.fail(`no ${count} keys`);
  const holder = wallet.holder({ edge: verifier.url }, { attestWallet() {}, attestKeys, sign() {} });
  const offer = await holder.offer(await call(`${issuer.url}/control/offers`, { flow: "login", by_reference: true }));
  const login = await holder.authorize(offer);
  const redirect = (await fetch(login.url(), { redirect: "manual" })).headers.get("location");
  const [received] = await holder.receiveAfterLogin(login, redirect);

  await call(`${issuer.url}/control/holders/erika/update`, { family_name: "Gabler" });
  let update;
  for await (update of holder.updates()) {
    if (update.kind !== "renewed") continue;
    // The process must end, although the requests of the watch were collected before their abort.
    gc();
    await new Promise(setImmediate);
    gc();
    break;
  }
  assert.deepEqual(update.changedClaims, ["family_name"]);

  const url = `${verifier.url}/v1/verifications`;
  const { id, link } = JSON.parse(await call(url, JSON.parse(readFileSync(verifier.query_file))));
  const presentation = await holder.request(link);
  assert.ok(presentation.verifier().isTrusted);
  presentation.allowBorrowed();
  await holder.present(presentation);

  const result = await call(`${url}/${id}?wait=50`);
  assert.deepEqual([JSON.parse(result).result, result.includes("Gabler")], ["valid", true]);
  assert.equal(wallet.batchInfo(received.name).unused, received.copies - 1);
  await assert.rejects(holder.present(presentation), { code: "used_up" });
  await assert.rejects(holder.offer(`x://?credential_offer_uri=${issuer.url}/offers/none`), { code: "http_404" });
  const attested = await holder.offer(await call(`${issuer.url}/control/offers`, { attested_keys: true }));
  await assert.rejects(holder.receive(attested), { code: "attester_failed", message: /no 10 keys/ });
  await wallet.close();
});
