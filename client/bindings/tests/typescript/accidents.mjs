// A browser's ordinary accidents, in Chromium with the light entry point. page.js is the bundle of accidents_page.mjs,
// as a classic script.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, test } from "node:test";
import { launchChromium, serve, startCluster } from "./rig.mjs";

function sendPage(request, response) {
  const { pathname, searchParams } = new URL(request.url, "http://page");
  const [type, content] = {
    "/page.js": ["text/javascript", readFileSync("page.js")],
    "/light.wasm": ["application/wasm", readFileSync("node_modules/holdfast/light.wasm")],
  }[pathname] ?? ["text/html", '<body><script src="/page.js"></script>'];
  if (searchParams.has("policy")) response.setHeader("content-security-policy", searchParams.get("policy"));
  response.writeHead(200, { "content-type": type }).end(content);
}

const { origin } = await serve(sendPage);
const cluster = await startCluster("--allow-origin", origin);
const { endpoints } = cluster;
const browser = await launchChromium();
afterEach(() => Promise.all(browser.contexts().map((context) => context.close())));
after(() => Promise.all([browser.close(), cluster.stop()]));

const newDevice = () => browser.newContext({ ignoreHTTPSErrors: true });

/** `call` runs a method of the page's `app`. Its errors begin with their code. */
async function newTab(device, url = origin) {
  const page = await (device ?? (await newDevice())).newPage();
  await page.goto(url);
  const run = async ([name, given]) => {
    try {
      return await app[name](...given);
    } catch (error) {
      throw new Error(`${error.code}: ${error.message}`);
    }
  };
  return { page, call: (name, ...given) => page.evaluate(run, [name, given]) };
}

async function newWallet(options = {}) {
  const tab = await newTab();
  await tab.call("prepare", { endpoints, ...options });
  return { ...tab, code: await tab.call("create") };
}

async function otherDevice(code) {
  const tab = await newTab();
  await tab.call("prepare", { endpoints });
  await tab.call("recover", code);
  return tab;
}

async function namesAfterReload({ page, call }) {
  await page.reload();
  await call("prepare", { endpoints });
  await call("resume");
  return call("names");
}

/** Chromium remembers the free space for a while, so the limit must be there before the first write. */
async function walletWithQuota(quotaSize) {
  const tab = await newTab();
  const session = await tab.page.context().newCDPSession(tab.page);
  await session.send("Storage.overrideQuotaForOrigin", { origin, quotaSize });
  await tab.call("prepare", { endpoints });
  return { ...tab, code: await tab.call("create"), liftQuota: () => session.send("Storage.overrideQuotaForOrigin", { origin }) };
}

test("a record that does not fit is undone, and the wallet goes on", async () => {
  const tab = await walletWithQuota(2e6);
  await tab.call("put", "before", "not pushed yet");

  const outcomes = await tab.page.evaluate(async () => {
    const both = await Promise.allSettled([app.putNoise("scan", 4e6), app.put("meanwhile", "builds on the scan")]);
    return both.map(({ reason }) => `${reason?.code}: ${reason?.message}`);
  });

  for (const outcome of outcomes) assert.match(outcome, /^storage_failed: .*storage is full/);
  assert.deepEqual(await tab.call("names"), ["before"]);
  await tab.call("put", "later", "fits");
  await tab.call("push");
  assert.deepEqual(await (await otherDevice(tab.code)).call("names"), ["before", "later"]);
  assert.deepEqual(await namesAfterReload(tab), ["before", "later"]);
});

test("a profile opens in a full storage, and sends its edits once there is room", async () => {
  const tab = await walletWithQuota(5e5);
  const fill = async (length) => {
    for (let count = 0; ; count++) await app.putNoise(`${length} bytes, number ${count}`, length);
  };
  for (const length of [30_000, 1]) await assert.rejects(tab.page.evaluate(fill, length), /storage is full/);
  const stored = await tab.call("names");

  await tab.page.reload();
  await tab.call("prepare", { endpoints, takeOver: true });
  await tab.call("resume");
  await tab.liftQuota();
  await tab.call("push");

  assert.deepEqual(await (await otherDevice(tab.code)).call("names"), stored);
});

test("a watch is offline while a change does not fit, and then fetches it", async () => {
  const tab = await walletWithQuota(2e6);
  const other = await otherDevice(tab.code);
  await tab.call("nextEvent", "online");

  await other.call("putNoise", "scan", 2.5e6);
  await other.call("push");

  assert.match((await tab.call("nextEvent", "offline")).reason, /storage is full/);
  await tab.liftQuota();
  assert.deepEqual((await tab.call("nextEvent", "changed")).changed, ["scan"]);
  assert.deepEqual(await namesAfterReload(tab), ["scan"]);
});

test("an open page keeps its unsent edits after the site's data is cleared", async () => {
  const tab = await newWallet();
  await tab.call("put", "draft", "not pushed yet");

  const session = await tab.page.context().newCDPSession(tab.page);
  await session.send("Storage.clearDataForOrigin", { origin, storageTypes: "indexeddb" });
  assert.deepEqual(await tab.page.evaluate(() => indexedDB.databases()), []);
  await tab.call("push");

  assert.deepEqual(await (await otherDevice(tab.code)).call("names"), ["draft"]);
  assert.deepEqual(await namesAfterReload(tab), ["draft"]);
});

for (const setup of ["create", "recover", "join"]) {
  test(`${setup} survives a reload before and after each request and write`, async () => {
    const owner = await newTab();
    const { page, call } = await newTab();
    let onHang;
    await page.exposeFunction("onHang", () => onHang("hangs"));
    // A pairing with a page that is gone waits until its time is up, so nothing waits for it.
    const approve = (invitation) => void app.wallet.pairingRequest(invitation).then((request) => app.wallet.pair(request)).catch(() => {});
    await page.exposeFunction("onInvitation", (invitation) => owner.page.evaluate(approve, invitation));

    let moment = 1;
    for (; ; moment++) {
      const name = `profile ${moment}`;
      // A wallet approves only a few pairings in an hour.
      await owner.call("prepare", { endpoints, name });
      owner.code = await owner.call("create");
      await call("prepare", { endpoints, name });
      await page.evaluate((hangsAt) => Object.assign(app.moments, { count: 0, hangsAt }), moment);
      const hang = new Promise((resolve) => {
        onHang = resolve;
      });
      if ((await Promise.race([hang, call(setup, owner.code)])) !== "hangs") break;

      await page.reload();
      await call("prepare", { endpoints, name });
      try {
        await call("resume").catch(() => call(setup, owner.code));
      } catch (error) {
        // The other device has admitted this one just after `resume` had asked. The next test has that case.
        assert.match(error.message, /declined/);
        await call("erase", name);
        await call("prepare", { endpoints, name });
        await call(setup);
      }

      await call("put", "reply", name);
      await call("push");
      const code = setup === "create" ? await page.evaluate(() => localStorage.code) : owner.code;
      const text = await page.evaluate(async (code) => {
        const { Storage, Protection } = app.holdfast;
        const options = { deviceName: "reader", keep: { all: true } };
        const wallet = await app.cluster.recovery(code).run(Storage.memory(), Protection.fileMode(), options);
        return new TextDecoder().decode(wallet.get("reply").body);
      }, code);
      assert.equal(text, name);
    }
    assert.ok(moment > 6, `only ${moment} moments`);
  });
}

test("a device whose interrupted pairing was revoked pairs again with a new profile", async () => {
  const owner = await newWallet();
  const { page, call } = await newTab();
  const approve = async (invitation) => app.wallet.pair(await app.wallet.pairingRequest(invitation));
  let approval;
  await page.exposeFunction("onInvitation", (invitation) => {
    approval = owner.page.evaluate(approve, invitation).catch((error) => error);
  });
  await page.route(/\/(Pull|Challenge)$/, (route) => route.abort());
  await call("prepare", { endpoints });
  const download = page.waitForRequest(/\/(Pull|Challenge)$/);
  call("join").catch(() => {});
  await download;
  await owner.page.evaluate((device) => app.wallet.revoke(device), await approval);
  await page.reload();
  await page.unrouteAll();
  await call("prepare", { endpoints });
  await assert.rejects(call("resume"));

  await assert.rejects(call("join"), /declined/);

  assert.match((await approval).message, /delete its profile/);
  await call("erase", "user");
  await call("prepare", { endpoints });
  await call("join");
});

test("a second tab takes the profile over, and the first one learns that", async () => {
  const first = await newWallet();
  await first.call("put", "first", "before the takeover");
  const second = await newTab(first.page.context());
  await assert.rejects(second.call("prepare", { endpoints }), /storage_busy: .*takeOver/);

  await second.call("prepare", { endpoints, takeOver: true });

  await first.page.evaluate(() => app.profile.takenOver);
  await assert.rejects(first.call("put", "late", "refused"), /another tab has taken the profile over/);
  await first.page.evaluate(() => app.wallet.close());
  await second.call("resume");
  await second.call("put", "second", "after the takeover");
  assert.deepEqual(await namesAfterReload(second), ["first", "second"]);
});

test("a tab that has not heard of a takeover cannot write", async () => {
  const first = await newTab();
  await first.page.evaluate(() => {
    const request = navigator.locks.request.bind(navigator.locks);
    navigator.locks.request = (...given) => request(...given).catch(() => new Promise(() => {}));
  });
  await first.call("prepare", { endpoints });
  await first.call("create");
  const second = await newTab(first.page.context());

  await second.call("prepare", { endpoints, takeOver: true });

  await assert.rejects(first.call("put", "late", "refused"), /another tab has taken the profile over/);
  await second.call("resume");
  assert.deepEqual(await second.call("names"), []);
});

test("a tab with an earlier version of the package keeps its profile", async () => {
  const first = await newTab();
  await first.page.evaluate(() => new Promise((held) => navigator.locks.request("holdfast/user", () => new Promise(held))));
  const second = await newTab(first.page.context());

  await assert.rejects(second.call("prepare", { endpoints, takeOver: true }), /storage_busy/);
});

test("a watch leaves a frozen node, or reports that it is offline", async (context) => {
  const alone = await newWallet({ endpoints: [endpoints[0]] });
  await alone.call("nextEvent", "online");
  const roaming = await newTab();
  const watched = [];
  roaming.page.on("request", (request) => request.url().endsWith("/Watch") && watched.push(new URL(request.url()).origin));
  await roaming.call("prepare", { endpoints });
  const code = await roaming.call("create");
  await roaming.call("nextEvent", "online");

  for (const [endpoint, check] of [
    [endpoints[0], () => alone.call("nextEvent", "offline")],
    [undefined, (frozen) => changeElsewhere(frozen, code).then(() => roaming.call("nextEvent", "changed"))],
  ]) {
    const frozen = cluster.nodes.find((node) => node.endpoint === (endpoint ?? watched.at(-1)));
    const since = Date.now();
    process.kill(frozen.pid, "SIGSTOP");
    await check(frozen).finally(() => process.kill(frozen.pid, "SIGCONT"));
    context.diagnostic(`noticed after ${Date.now() - since} ms`);
    // The bound leaves room for a busy machine.
    assert.ok(Date.now() - since < 45_000);
  }
});

async function changeElsewhere(frozen, code) {
  const other = await newTab();
  await other.call("prepare", { endpoints: endpoints.filter((endpoint) => endpoint !== frozen.endpoint) });
  await other.call("recover", code);
  await other.call("put", "news", "from another node");
  await other.call("push");
}

test("objects work in the state of Vue and React", async () => {
  const { page } = await newWallet();

  const shown = await page.evaluate(async () => {
    const { Vue, React, createRoot, cluster, profile } = app;
    await app.wallet.close();
    const state = Vue.reactive({ cluster, profile, note: { name: "vue", body: Uint8Array.of(1), fields: { a: "b" } } });
    const wallet = Vue.ref(await state.cluster.open(state.profile.storage, state.profile.protection));
    await wallet.value.put(state.note);
    await wallet.value.update((transaction) => Vue.ref(transaction).value.put({ ...state.note, name: "updated" }));

    const rendered = new Promise((resolve) => {
      function Names() {
        const [held] = React.useState(wallet.value);
        React.useEffect(() => resolve(document.body.textContent));
        return held.list().map(({ record }) => record.name).join();
      }
      createRoot(document.body.appendChild(document.createElement("p"))).render(React.createElement(Names));
    });
    const text = await rendered;
    await wallet.value.close();
    await state.profile.close();
    return text;
  });

  assert.equal(shown, "updated,vue");
});

async function failureOfCreation(device, url) {
  const { call } = await newTab(device, url);
  const creation = call("prepare", { endpoints, deadlines: { overallMs: 4000 } }).then(() => call("create"));
  return creation.then(assert.fail, (error) => error.message);
}

test("errors name a content security policy, a certificate and an origin", async () => {
  const withPolicy = (policy) => `${origin}/?policy=${encodeURIComponent(policy)}`;
  const otherOrigin = (await serve(sendPage)).origin;

  assert.match(await failureOfCreation(undefined, withPolicy("script-src 'self'")), /usage: .*add 'wasm-unsafe-eval'/);
  assert.match(await failureOfCreation(undefined, withPolicy("connect-src 'self'")), /content security policy .*connect-src/);
  assert.match(await failureOfCreation(await browser.newContext(), origin), /does not trust its certificate/);
  assert.match(await failureOfCreation(undefined, otherOrigin), /allowed_origins has http:/);
});

test("only a loopback address may be an endpoint without TLS", async () => {
  const { page } = await newTab();

  const outcomes = await page.evaluate(async () => {
    await app.holdfast.init("/light.wasm");
    const connect = async (endpoint) => new app.holdfast.Cluster({ endpoints: [endpoint] });
    const all = await Promise.allSettled(["http://localhost", "http://[::1]:81", "http://wallets.example"].map(connect));
    return all.map(({ status }) => status);
  });

  assert.deepEqual(outcomes, ["fulfilled", "fulfilled", "rejected"]);
});

test("init tries again after a wrong address", async () => {
  const { page, call } = await newTab();

  await assert.rejects(page.evaluate(() => app.holdfast.init("/missing")), /is no .wasm file/);

  await call("prepare", { endpoints });
});
