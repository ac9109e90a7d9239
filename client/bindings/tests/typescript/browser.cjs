// A page at another origin in Chromium: PORT=… INVITATION=… node browser.cjs ENDPOINTS < recovery-code
const assert = require("node:assert/strict");
const { execSync } = require("node:child_process");
const { once } = require("node:events");
const { readFileSync } = require("node:fs");
const { createServer } = require("node:http");
const { chromium } = require("playwright-core");

const [endpoints, code] = [process.argv[2].split(","), readFileSync(0, "utf8")];
const server = createServer((request, response) => {
  const isScript = request.url === "/page.js";
  response.setHeader("content-type", isScript ? "text/javascript" : "text/html");
  response.end(isScript ? readFileSync("page.js") : '<script src="page.js"></script>');
});

/** Runs in the page. Tries to export each private key in the database, and returns all other stored bytes as text. */
async function inspectDatabase() {
  const result = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
  const database = await result(indexedDB.open("holdfast/user"));
  const [[keys], rows] = await Promise.all(["keys", "rows"].map((name) => result(database.transaction(name).objectStore(name).getAll())));
  database.close();
  const exports = Object.values(keys).map(({ privateKey }) => crypto.subtle.exportKey("jwk", privateKey).catch((error) => error.name));
  return { exports: await Promise.all(exports), stored: rows.map(({ value }) => new TextDecoder().decode(value)).join() };
}

async function run(browser) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  const newTab = async () => {
    const tab = await context.newPage();
    await tab.goto(`http://127.0.0.1:${process.env.PORT}/`);
    return [tab, (name, ...given) => tab.evaluate(([name, given]) => app[name](...given), [name, given])];
  };
  const [tab, call] = await newTab();

  const device = await call("open", endpoints, code);
  assert.equal(await call("approve", process.env.INVITATION), "tablet");
  await call("awaitRecord", "reply");
  await call("put", "draft", "unsent text");
  assert.equal(await call("putBuffer"), "TypeError");
  const [second, callSecond] = await newTab();
  assert.equal(await callSecond("open", endpoints), "storage_busy");
  await second.close();

  await tab.reload();
  await context.setOffline(true);
  assert.equal(await call("open", endpoints), device);
  assert.deepEqual(await call("records"), { draft: "unsent text", licence: "B", reply: "from the tablet" });
  await context.setOffline(false);
  assert.equal(await call("append", "reply", " and the browser"), "from the tablet and the browser");

  const { exports, stored } = await tab.evaluate(inspectDatabase);
  assert.deepEqual(exports, ["InvalidAccessError", "InvalidAccessError"]);
  assert.match(stored, /device keys, outside this file/);
  assert.doesNotMatch(stored, /unsent text|licence/);
  await call("erase");
  assert.deepEqual(await tab.evaluate(() => indexedDB.databases()), []);
}

(async () => {
  await once(server.listen(process.env.PORT, "127.0.0.1").unref(), "listening");
  const executablePath = execSync("command -v chromium").toString().trim();
  const browser = await chromium.launch({ executablePath, args: ["--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"] });
  await run(browser).finally(() => browser.close());
})();
