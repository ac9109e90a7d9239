// Follows the four steps of the web example, with the keyboard, and writes its picture to the file PICTURE.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { launchChromium, require, start } from "./rig.mjs";

const DESKTOP = { width: 1280, height: 800 };
const NARROW = { width: 360, height: 740 };
const MARKUP = "<img src=x><b>Gate</b>";

const server = await start("node", ["web/dist/server.js"], /http:/);
const browser = await launchChromium();
after(() => Promise.all([browser.close(), server.stop()]));

const page = await browser.newPage({ viewport: DESKTOP });
page.setDefaultTimeout(60_000);
const hosts = new Set();
const exceptions = [];
page.on("request", (request) => hosts.add(new URL(request.url()).hostname));
page.on("pageerror", (error) => exceptions.push(error.message));
await page.goto(server.line.match(/http:\S+/)[0]);
const [phone, tablet, newPhone] = ["#phone", "#tablet", "#new-phone"].map((id) => page.frameLocator(`${id} iframe`));

const dialog = (device) => device.getByRole("dialog");
const press = (scope, name) => scope.getByRole("button", { name, exact: true }).press("Enter");
const sees = (scope, text) => scope.getByText(text, { exact: true }).filter({ visible: true }).first().waitFor();
const toggleOnline = (id) => page.locator(id).getByRole("checkbox", { name: "Online" }).press("Space");

async function editNote(device, opener, values) {
  await press(device, opener);
  for (const [label, value] of Object.entries(values)) await dialog(device).getByLabel(label, { exact: true }).fill(value);
  await press(device, "Save");
  for (const value of Object.values(values)) await device.locator("#notes").getByText(value).first().waitFor();
}

async function checkAccessibility() {
  for (const [colorScheme, size] of [["dark", NARROW], ["light", DESKTOP]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    for (const frame of page.frames()) {
      if (frame.parentFrame() && !(await (await frame.frameElement()).isVisible())) continue;
      await frame.evaluate(require("axe-core").source);
      const { violations } = await frame.evaluate(() => axe.run({ preload: false, iframes: false }));
      assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`), [], colorScheme);
      assert.ok(await frame.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "it scrolls sideways");
    }
  }
}

async function takePicture() {
  await page.evaluate(() => scrollTo(0, 0));
  const { y, height } = await page.locator("#scene").boundingBox();
  const clip = { x: 0, y: y - 12, width: DESKTOP.width, height: height + 30 };
  await page.screenshot({ path: process.env.PICTURE, fullPage: true, clip });
}

/** Waits until the three nodes show the same ciphertext. */
function nodesAgree() {
  return page.waitForFunction(() => {
    const texts = [...document.querySelectorAll(".bytes")].map((bytes) => bytes.textContent);
    return texts.length === 3 && new Set(texts).size === 1 && /^[0-9a-f ]{100,}/.test(texts[0]);
  });
}

test("a credential that the phone receives appears on the paired tablet", async () => {
  await sees(tablet, "Create a wallet");
  await checkAccessibility();
  await press(phone, "Create a wallet");
  await page.getByLabel("Sheet of paper").fill(await dialog(phone).getByLabel("Recovery code", { exact: true }).inputValue());
  await press(phone, "I have kept it");

  await press(tablet, "Create a wallet");
  await Promise.all([page.waitForEvent("framenavigated"), press(dialog(tablet), "Cancel")]);
  await press(tablet, "Pair with my other device");
  await press(phone, "Add a device");
  await phone.getByLabel("Its code").fill(await dialog(tablet).getByLabel("Pairing code").inputValue());
  await press(phone, "Connect");
  const fingerprints = await Promise.all([phone, tablet].map((device) => dialog(device).locator(".fingerprint").textContent()));
  assert.equal(fingerprints[0], fingerprints[1]);
  await press(phone, "It matches");
  await sees(tablet, "Synced");
  await dialog(phone).waitFor({ state: "detached" });
  await press(phone, "Get an ID card");

  await sees(tablet, "Erika Mustermann");
  await nodesAgree();
});

test("offline edits merge, or become a conflict", async () => {
  await editNote(phone, "New note", { Title: "Flight", Text: MARKUP });
  await sees(tablet, MARKUP);

  await toggleOnline("#tablet");
  await sees(tablet, "Offline");
  await editNote(phone, "Edit Flight", { Text: "Gate A12" });
  await editNote(tablet, "Edit Flight", { Label: "travel" });
  await sees(tablet, "Offline, 1 to send");
  await toggleOnline("#tablet");
  await sees(tablet, "Gate A12");
  await sees(phone, "travel");

  await toggleOnline("#tablet");
  await sees(tablet, "Offline");
  await editNote(phone, "Edit Flight", { Text: "Gate B7, boarding at 9:40" });
  await editNote(tablet, "Edit Flight", { Text: "Gate A12, window seat" });
  await toggleOnline("#tablet");
  for (const device of [phone, tablet]) await device.locator(".conflict").getByText("window seat").waitFor();
});

test("no number is lost with the leader's data centre", async () => {
  await editNote(phone, "New note", { Title: "Numbers", Text: "0", Label: "mine" });
  await sees(tablet, "mine");
  await press(phone, "Count to 40");
  await tablet.getByText(/^0 1 2 3 4 5/).waitFor();

  await press(page, "Stop the leader’s data centre");
  await sees(page, "stopped");

  await sees(tablet, Array.from({ length: 41 }, (_, number) => number).join(" "));
  await sees(tablet, "mine");
  await sees(page, "leader");
  await checkAccessibility();
  await takePicture();
  await page.getByRole("button", { name: /^Start dc. again$/ }).press("Enter");
  await nodesAgree();
  const counts = await page.getByText(/encrypted writes/).allTextContents();
  assert.deepEqual(counts.map((text) => text.match(/\d+/)[0] > 45), [true, true, true], counts.join());
});

test("a new phone recovers the wallet, and the lost one is locked out", async () => {
  await press(page, "Lose the phone");
  await press(tablet, "Revoke Phone");
  await press(dialog(tablet), "Revoke");
  await sees(tablet, "revoked");

  await press(newPhone, "Recover with my code");
  await dialog(newPhone).getByLabel("Recovery code", { exact: true }).fill(await page.getByLabel("Sheet of paper").inputValue());
  await press(newPhone, "Recover");
  await sees(newPhone, "Erika Mustermann");
  await sees(tablet, "New phone");
  await press(newPhone, "Keep only this: conflict 1 of Flight");
  await tablet.locator(".conflict").waitFor({ state: "detached" });
  await sees(tablet, "Gate A12, window seat");

  await press(page, "See the lost one");
  await sees(phone, "This device is revoked");
  assert.deepEqual([...hosts], ["127.0.0.1"]);
  assert.deepEqual(exceptions, []);
});
