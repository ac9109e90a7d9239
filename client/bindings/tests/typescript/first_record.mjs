// The benchmark of `make bench-web`: the time until a new browser shows its first record, on a slow link.
//
// Chromium throttles all requests of the page, also those to the nodes. The page recovers a wallet with ten records.
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { buildSync } from "esbuild";
import { launchChromium, serve, startCluster } from "./rig.mjs";

const ROUNDS = 5;
const LINK = { offline: false, latency: 150, downloadThroughput: 1.6e6 / 8, uploadThroughput: 750e3 / 8 };
const ENTRY_POINTS = { "holdfast/light": "light.wasm", "holdfast/full": "full.wasm", holdfast: undefined };

let files;
const { origin } = await serve((request, response) => {
  const [type, content] = files[request.url] ?? ["text/html", gzipSync('<script type="module" src="/page.js"></script>')];
  response.writeHead(200, { "content-type": type, "content-encoding": "gzip" }).end(content);
});
const { endpoints, stop } = await startCluster("--allow-origin", origin);
const browser = await launchChromium();

/** Returns the files of a page that runs `script` with a cluster and an empty profile. */
function build(entryPoint, script) {
  const contents = `import { Cluster, IndexedDbProfile, init } from "${entryPoint}";
    await init(${ENTRY_POINTS[entryPoint] ? '"/module.wasm"' : ""});
    const cluster = new Cluster({ endpoints: ${JSON.stringify(endpoints)} });
    const { storage, protection } = await IndexedDbProfile.open("user");
    ${script}`;
  const { outputFiles } = buildSync({ stdin: { contents, resolveDir: "." }, bundle: true, minify: true, format: "esm", write: false });
  const built = { "/page.js": ["text/javascript", gzipSync(outputFiles[0].text)] };
  const module = ENTRY_POINTS[entryPoint];
  if (module) built["/module.wasm"] = ["application/wasm", gzipSync(readFileSync(`node_modules/holdfast/${module}`))];
  return built;
}

/** Loads the page with an empty cache, and returns the `result` that its script sets. */
async function load(link) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  const page = await context.newPage();
  const session = await context.newCDPSession(page);
  await session.send("Network.enable");
  if (link) await session.send("Network.emulateNetworkConditions", link);
  await page.goto(origin, { waitUntil: "commit" });
  const result = await page.waitForFunction(() => globalThis.result, undefined, { timeout: 120_000 });
  return result.jsonValue().finally(() => context.close());
}

const body = JSON.stringify([...randomBytes(5000)]);
for (const entryPoint of Object.keys(ENTRY_POINTS)) {
  files = build(
    entryPoint,
    `const draft = await cluster.newWallet(storage, protection, { deviceName: "first" });
    const code = draft.recoveryCode();
    const wallet = await draft.create();
    for (let n = 0; n < 10; n++) await wallet.put({ name: "record " + n, body: Uint8Array.from(${body}) });
    await wallet.push();
    globalThis.result = code;`,
  );
  const code = await load();

  files = build(
    entryPoint,
    `const wallet = await cluster.recovery("${code}").run(storage, protection, { deviceName: "new", keep: { all: true } });
    document.body.textContent = wallet.get("record 0").name;
    globalThis.result = performance.now();`,
  );
  const seconds = [];
  for (let round = 0; round < ROUNDS; round++) seconds.push((await load(LINK)) / 1000);
  seconds.sort((one, other) => one - other);
  const bytes = Object.values(files).reduce((sum, [, content]) => sum + content.length, 0);
  console.log(`${entryPoint}: ${bytes} bytes, first record after ${seconds.map((time) => time.toFixed(1)).join(", ")} s`);
}
await Promise.all([browser.close(), stop()]);
