// Follows "A first app" in the package's README, with free ports in place of its fixed ones.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { launchChromium, serve, start } from "./rig.mjs";

async function freePort() {
  const { server } = await serve();
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

const { PACKAGE } = process.env;
const archive = `${PACKAGE}/${readdirSync(PACKAGE).find((name) => name.endsWith(".tgz"))}`;
let guide = readFileSync("node_modules/holdfast/README.md", "utf8").split("\n## ").find((part) => part.startsWith("A first app"));
guide = guide.replaceAll("5173", await freePort()).replace("npm install ARCHIVE", `npm install ${archive}`);
const blocks = () => [...guide.matchAll(/```\w+\n(.*?)```/gs)].map(([, code]) => code);

/** Runs in the page, until its profile has a local change. */
async function editIsStored() {
  const resultOf = (request) => new Promise((resolve) => request.addEventListener("success", () => resolve(request.result)));
  const database = await resultOf(indexedDB.open("holdfast/notes"));
  const readRows = () => resultOf(database.transaction("rows").objectStore("rows").getAll());
  while (!(await readRows()).some(({ table }) => table === "work"));
  database.close();
}

/** Runs in the page. The user types the second text while the app still stores the first. */
function saveAndTypeOn([saved, typed]) {
  const input = document.querySelector("input");
  input.value = saved;
  input.dispatchEvent(new Event("change"));
  input.value = typed;
}

/** Opens the app in a new browser profile, and answers its first question. */
async function openApp(browser, recoveryCode) {
  const [nodePage, appPage] = [...guide.matchAll(/<(http.*?)>/g)].map(([, url]) => url);
  const page = await browser.newPage();
  await assert.rejects(page.goto(nodePage), /ERR_CERT_AUTHORITY_INVALID/);
  await page.getByRole("button", { name: "Advanced" }).click();
  await page.getByRole("link", { name: "Proceed" }).click();
  await page.waitForURL(nodePage);

  const opened = { input: page.getByRole("textbox") };
  const keepButton = page.getByRole("button", { name: "Keep the text" });
  page.on("dialog", (dialog) => {
    opened.code = dialog.defaultValue();
    return dialog.accept(recoveryCode);
  });
  page.on("pageerror", (error) => console.error(error));
  await page.goto(appPage);
  await opened.input.waitFor();
  return Object.assign(opened, {
    shows: (text) => page.waitForFunction((text) => document.querySelector("input").value === text, text),
    showsConflict: () => page.getByText(/^Conflict: /).waitFor(),
    settle: () => keepButton.click(),
    endDoubleClick: () => keepButton.dispatchEvent("click", { detail: 2 }),
    offersSettling: () => keepButton.isVisible(),
    saveAndTypeOn: (saved, typed) => page.evaluate(saveAndTypeOn, [saved, typed]),
    showsNoConflict: () => page.getByText(/^Conflict: /).waitFor({ state: "hidden" }),
    /** Lets a push fail, while the watch stays connected. */
    async editUntilThePushFails(text) {
      await page.route(/\/Push$/, (route) => route.abort());
      await opened.input.fill(text);
      await opened.input.press("Enter");
      await page.waitForEvent("console", { predicate: (message) => message.type() === "warning", timeout: 120_000 });
      await page.unrouteAll();
    },
    cut: () => page.route(({ protocol }) => protocol === "https:", (route) => route.abort()),
    async reloadOnline() {
      await page.evaluate(editIsStored);
      await page.goto("about:blank");
      await page.unrouteAll();
      await page.goto(appPage);
    },
  });
}

test("a stranger gets from an empty Vite project to a synced record", async (context) => {
  const [createProject, startNode] = blocks();
  execFileSync("bash", ["-ec", createProject], { stdio: "inherit" });
  const node = await start("bash", ["-c", startNode.replace("7600", "0")], /^n1 /);
  context.after(node.stop);
  guide = guide.replaceAll("7600", node.line.match(/https:\/\/127.0.0.1:(\d+)/)[1]);
  const [, , script, run] = blocks();
  writeFileSync("notes/src/main.ts", script);
  const browser = await launchChromium();
  context.after(() => browser.close());

  // The build for production also checks the types.
  for (const command of [run, `npm run build && ${run.replace("dev", "preview")}`]) {
    const vite = await start("bash", ["-c", command], /localhost/, { cwd: "notes" });
    try {
      const first = await openApp(browser, "");
      await first.input.fill("milk");
      await first.input.press("Enter");
      const second = await openApp(browser, first.code);
      await second.shows("milk");
      await second.cut();
      await second.input.fill("milk and bread");
      await second.input.press("Enter");
      await second.reloadOnline();
      await first.shows("milk and bread");

      const third = await openApp(browser, first.code);
      await first.input.fill("still typing");
      await second.input.fill("tea");
      await second.input.press("Enter");
      await third.shows("tea");
      await first.input.press("Enter");
      await second.showsConflict();
      await second.endDoubleClick();
      await second.input.fill("unsaved");
      assert.equal(await second.offersSettling(), false, "a click would save this text as a conflict, and drop it");
      await second.input.press("Enter");
      await third.shows("unsaved");
      assert.equal(await third.offersSettling(), true, "a double click drops a conflict that the user has not seen");
      await second.settle();
      await third.showsNoConflict();

      await second.saveAndTypeOn("co", "cocoa");
      await third.shows("co");
      await second.input.dispatchEvent("change");
      await third.shows("cocoa");

      await second.editUntilThePushFails("coffee");
      await third.shows("coffee");
    } finally {
      await Promise.all(browser.contexts().map((context) => context.close()));
      await vite.stop();
    }
  }
});
