// Drives Chromium for tests/tests/operations/pages.rs: node browser.js SCENE ORIGIN CLUSTER_DIRECTORY SCREENSHOTS [ARGUMENT]
//
// Every page that a scene checks passes axe in light and dark, on a desktop and a phone, without a breach of its
// content security policy. Commands are given by keyboard only.
const assert = require('node:assert');
const { execSync } = require('node:child_process');
const axe = require('axe-core');
const { chromium } = require('playwright-core');

const [scene, origin, cluster, screenshots, argument] = process.argv.slice(2);
const DESKTOP = { width: 1100, height: 800 };
const PHONE = { width: 360, height: 740 };

async function check(page, ...texts) {
  const shown = await page.locator('main').innerText();
  texts.forEach((text) => assert.match(shown, new RegExp(text)));
  await page.evaluate(axe.source);
  for (const [colorScheme, size] of [['dark', PHONE], ['dark', DESKTOP], ['light', PHONE], ['light', DESKTOP]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    const { violations } = await page.evaluate(() => axe.run({ preload: false, rules: { 'target-size': { enabled: true } } }));
    assert.deepEqual(violations.map((one) => `${one.id}: ${one.nodes[0].html}`), [], `${page.url()} ${colorScheme}`);
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), size.width, 'the page does not scroll sideways');
    const background = await page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    assert.equal(Number(background.match(/\d+/)[0]) < 128, colorScheme === 'dark');
  }
}

async function tabTo(page, role, name) {
  const target = page.getByRole(role, { name, exact: true });
  for (let presses = 0; !(await target.evaluate((it) => it === document.activeElement)); presses++) {
    assert.ok(presses < 80, `the keyboard does not reach ${name}`);
    await page.keyboard.press('Tab');
  }
}

async function press(page, role, name) {
  await tabTo(page, role, name);
  await Promise.all([page.waitForEvent('load'), page.keyboard.press('Enter')]);
}

async function type(page, role, name, text) {
  await tabTo(page, role, name);
  await page.keyboard.type(text);
}

const scenes = {
  async commands(page) {
    const back = () => press(page, 'link', 'Back to the console');
    await page.goto(`${origin}/console`);
    await check(page, /Zero loss\s+holds/, /dc2\s+1 of 1 up/, /n1: \d+, n2: \d+, n3: \d+/, /highest: (?!0\.0)/, /n3\s+20\d\d-/);
    await page.screenshot({ path: `${screenshots}/console.png`, fullPage: true });

    await type(page, 'combobox', 'Group', '2');
    await type(page, 'combobox', 'New leader', 'n2');
    await press(page, 'button', 'Transfer');
    await press(page, 'button', 'Transfer group 2 to n2');
    await check(page, 'n2 leads group 2');
    await back();

    await press(page, 'link', 'Drain n3');
    await check(page, 'Warning: without n3, each group has 2 voters', 'holdfast admin drain n3');
    await press(page, 'link', 'Cancel');
    await type(page, 'textbox', 'Peer address of a new node', argument);
    await press(page, 'button', 'Join');
    await press(page, 'button', `Join ${argument}`);
    await back();
    await press(page, 'link', 'Drain n3');
    await press(page, 'button', 'Drain n3');
    await back();
    assert.match(await page.locator('#operations').innerText(), /n3 is drained/);

    await press(page, 'button', 'Back up');
    await press(page, 'button', 'Back up now');
    await back();
    await type(page, 'textbox', 'Peer address of a new node', 'n5');
    await press(page, 'button', 'Join');
    await press(page, 'button', 'Join n5');
    await check(page, 'Refused');
  },

  async noQuorum(page) {
    await page.goto(`${origin}/console`);
    await check(page, /Self-healing\s+does not hold/, 'has no leader', /dc2\s+0 of 1 up/, /Last backup\s+20\d\d-/);
    await page.emulateMedia({ colorScheme: 'dark' });
    await page.setViewportSize(PHONE);
    await page.screenshot({ path: `${screenshots}/console-phone.png` });
  },

  async visitor(page) {
    const response = await page.goto(`${origin}/status`);
    assert.match(response.headers()['content-security-policy'], /^default-src 'none'; style-src 'self';/);
    await check(page, 'Everything works', /Recovery\s+works/, 'Resolved after', /\d % uptime/);
    await page.screenshot({ path: `${screenshots}/status.png`, fullPage: true });
    assert.equal((await page.goto(`${origin}/console`)).status(), 403);
    await check(page, "needs an operator's certificate");
  },
};

(async () => {
  const executablePath = execSync('command -v chromium').toString().trim();
  const browser = await chromium.launch({ executablePath, args: ['--disable-quic', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'] });
  try {
    const certificate = { origin, certPath: `${cluster}/operator.pem`, keyPath: `${cluster}/operator.key` };
    const clientCertificates = scene === 'visitor' ? [] : [certificate];
    const page = await browser.newPage({ ignoreHTTPSErrors: true, clientCertificates, viewport: DESKTOP });
    const breaches = [];
    page.on('console', (message) => /Content.Security.Policy/i.test(message.text()) && breaches.push(message.text()));
    await scenes[scene](page);
    assert.deepEqual(breaches, []);
  } finally {
    await browser.close();
  }
})();
