// Tests the web UI on a real daemon with long lists, and with unusual values and names. Also tests
// the focus and slow responses.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import {
  eventually,
  openPage,
  settle,
  startBrowser,
  startDaemon,
  startServer,
  vxs,
} from './support.mjs';

let dir;
let daemon;
let server;
let browser;
let page;
let client;

const query = (...args) => vxs(args, daemon.environment);
const lastSeq = async () => (await query('log', '-n1'))[0].seq;
const see = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const texts = (selector) => page.locator(selector).allTextContents();
/// Loads a route afresh, once the history has all changes.
async function load(route) {
  await daemon.waitForHistory();
  await page.goto(`${server.origin}/icon.svg`);
  await page.goto(`${server.origin}/#/${route}`);
  await settle(page);
}
async function inTransaction(count, request) {
  await client.start();
  for (let i = 0; i < count; ++i) await request(i);
  assert.equal(await client.end(), 'OK');
}

/// Creates a domain whose network device fails, or that has no device.
async function runVm(domid, name, fails) {
  const [home, backend] = [`/local/domain/${domid}`, `/local/domain/0/backend/vif/${domid}`];
  await client.write(`${home}/name`, name);
  if (fails) {
    await client.write(`${home}/device/vif/0/backend`, `${backend}/0`);
    await client.write(`${backend}/0/state`, 1);
    await client.write(`${backend}/0/hotplug-status`, 'error');
  }
}

before(async () => {
  dir = await mkdtemp('/tmp/vxs-web-');
  daemon = await startDaemon(dir);
  client = await daemon.connect('setup');
  server = await startServer([], daemon.environment);
  browser = await startBrowser();
  page = await openPage(browser, server);
});
after(async () => {
  await browser?.close();
  await server?.stop();
  await daemon?.stop();
  await rm(dir, { recursive: true, force: true });
  assert.deepEqual(page.errors, []);
});

test('the overview names the period in which no VM has failed', async () => {
  await load('log');
  const [{ summary }] = await query('why', '--period');
  await see('#overview .period', summary.replace(/[-\d: ]+$/, ''));
  assert.match(summary, /^No problems among 0 VMs since \d{4}-/);
});

test('a filter finds the VMs that are not loaded, and no count covers only a part', async () => {
  for (let domid = 1; domid <= 63; ++domid) await runVm(domid, `vm${domid}`, domid <= 3);
  const phone = await openPage(browser, server, { viewport: { width: 390, height: 800 } });
  await phone.locator('.more', { hasText: 'Load older VMs' }).waitFor();
  assert.deepEqual(await phone.locator('.toolbar nav small').allTextContents(), [
    '40+',
    '',
    '',
    '',
  ]);
  await phone.locator('.toolbar a', { hasText: 'Failed' }).click();
  await phone.locator('.toolbar .selected', { hasText: /^Failed 3$/ }).waitFor();
  assert.deepEqual(await phone.locator('.cards .name b').allTextContents(), ['vm3', 'vm2', 'vm1']);
  await phone.context().close();
  const [{ seq }] = await query('log', 'vm2:name');
  await load(`timeline?until=${seq}`);
  assert.deepEqual(await texts('.lane.vm .label b'), ['vm2', 'vm1']);
});

test('the focus enters a panel, and returns to its row', async () => {
  const focused = () =>
    page.evaluate(() => document.activeElement.hash ?? document.activeElement.tagName);
  await load('timeline');
  await page.locator('.view').evaluate((view) => view.scrollTo(0, 1000));
  const lane = page.locator('.lane.vm', { hasText: 'vm25' });
  const route = await lane.getAttribute('href');
  await lane.click();
  await eventually('the focus in the panel', async () => (await focused()) === 'ASIDE');
  await page.keyboard.press('Escape');
  await eventually('the focus on the lane', async () => (await focused()) === route);
  await page.keyboard.press('j');
  await see('.lane.vm:focus', 'vm24');
  await page.locator('#vm-problems summary').click();
  await page.keyboard.press('ArrowDown');
  await see('#vm-problems .card:focus');
  await page.keyboard.press('Escape');
  await see('#vm-problems:not([open]) summary:focus');
});

test('search opens a VM named like a domid or a path, and lists each VM once', async () => {
  await runVm(70, '7');
  await runVm(71, 'a/b');
  for (const [name, title] of [
    ['7', '7 (dom70)'],
    ['a/b', 'a/b (dom71)'],
  ]) {
    await load('log');
    await page.fill('#search', name);
    await page.getByRole('option', { name, exact: true }).click();
    await see('aside .finding');
    await see('aside h2', title);
  }
  await load('search?q=63');
  assert.deepEqual(await texts('.search .card .name'), ['vm63 (dom63)']);
  await load('search?q=/local/domain/2');
  assert.deepEqual(await texts('.search .card .name'), ['vm2 (dom2)']);
});

test('values that differ look different', async () => {
  const pairs = [
    ['a\\nb', 'a\nb'],
    ['a b', 'a  b'],
    ['a b', 'a\u00a0b'],
    ['a', 'a '],
    ['\u00e9', 'e\u0301'],
    ['bra', 'br\u0430'],
    ['\\xff', Buffer.from([0xff])],
  ];
  await inTransaction(pairs.length, (i) => client.write(`/values/${i}`, pairs[i][0]));
  await inTransaction(pairs.length, (i) => client.write(`/values/${i}`, pairs[i][1]));
  await load('compare');
  assert.deepEqual(await texts('.nodes q'), [
    ...['a\\\\nb', 'a\\nb', 'a b', 'a  b', 'a b', 'a\\u00a0b', 'a', 'a '],
    ...['\\u00e9', 'e\\u0301', 'bra', 'br\\u0430', '\\\\xff', '\\xff'],
  ]);
  assert.deepEqual(await texts('.nodes .spaces'), ['  ', ' ']);
  await client.write('/values/0', '日本');
  await client.write('/values/0', '東京');
  await load('compare');
  assert.deepEqual(await texts('.nodes q'), ['日本', '東京']);
});

test("a node's panel names its own last change, and that there are more below it", async () => {
  await client.write('/parent', 'value');
  const seq = await lastSeq();
  for (let i = 0; i < 30; ++i) await client.write(`/parent/${i}`, i);
  await load('tree?path=/parent');
  await see('aside .blame', `#${seq} by setup`);
  await see('aside a', 'Older changes');
});

test('a group of repeats is marked if its count is partial', async () => {
  for (let i = 0; i < 700; ++i) await client.write('/counter', i);
  await load('log');
  await see('.repeats > button', '×600+');
  await page.getByText('Load older changes').click();
  await see('.repeats > button', /^×699 /);
});

test('Compare, Tree and Log handle a directory of 5,000 children', async () => {
  const before = await lastSeq();
  for (let first = 0; first < 5000; first += 1000)
    await inTransaction(1000, (i) => client.write(`/large/${first + i}`, 'x'));
  await load('log');
  await see('.change', 'update 1000 nodes');
  await load(`compare?from=${before}`);
  await see('.totals', '5,001 differences');
  assert.equal(await page.locator('.nodes [data-row]').count(), 500);
  await page.getByText('Show more (4,501 not shown)').click();
  await page.getByText('Show more (4,001 not shown)').waitFor();
  assert.equal(await page.locator('.nodes [data-row]').count(), 1000);
  await load(`tree?from=${before}&path=/large/4999`);
  await see('.node.changed.open', '4999');
  await see('.differences', '5,001 differences');
  assert.ok((await page.locator('.node').count()) < 300);
  await client.rm('/large');
  await load('tree');
  await page.getByLabel('Children of large').click();
  await see('.node.rm', /^199/);
});

test('a slow answer dims the data that it replaces', async () => {
  const seq = await lastSeq();
  await load(`tree?at=${seq - 1}`);
  let resume;
  const paused = new Promise((resolve) => (resume = resolve));
  await page.route('**/api/ls?*', (route) => paused.then(() => route.continue()));
  await page.goto(`${server.origin}/#/tree?at=${seq}`);
  await page.waitForFunction(
    () => getComputedStyle(document.querySelector('.tree > ul')).opacity < 0.5,
  );
  resume();
  await see('main:not(.stale) .node.rm', 'large');
  await page.unrouteAll({ behavior: 'wait' });
});

test('an invalid range is refused, and an error is shown once and with its hint', async () => {
  await load('log');
  await page.click('#range summary');
  await page.fill('#range [name=since]', '20');
  await page.fill('#range [name=until]', '10');
  await page.click('#range button');
  await see('#range .error', 'ends before it starts');
  assert.doesNotMatch(page.url(), /since/);
  await load('transactions?since=0724');
  const text = await page.locator('body').innerText();
  assert.equal(text.match(/a number has no leading zero\nhint: write a time as 07:24/g).length, 1);
  assert.equal(text.match(/leading zero/g).length, 1);
});
