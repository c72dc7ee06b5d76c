// Tests the Transactions view and the graph against a real daemon, with clients that race in a
// known order.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import {
  assertAccessible,
  openPage,
  startBrowser,
  startDaemon,
  startServer,
  vxs,
  waitForFrames,
} from './support.mjs';

let dir;
let daemon;
let server;
let browser;
let page;
let xl;
let libvirtd;

const query = (...args) => vxs(args, daemon.environment);
const see = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const mark = (seq) => page.locator(`.mark[data-seq="${seq}"]`);
const expectSelected = (seq) =>
  see(`.mark[data-seq="${seq}"][aria-current]`).then(() => see('aside h2', new RegExp(`#${seq}$`)));
async function show(seq, fields = '') {
  await page.goto(`${server.origin}/#/transactions?change=${seq}${fields}`);
  await expectSelected(seq);
  await waitForFrames(page);
}

before(async () => {
  dir = await mkdtemp('/tmp/vxs-web-');
  daemon = await startDaemon(dir);
  xl = await daemon.connect('xl');
  libvirtd = await daemon.connect('libvirtd');
  const monitor = await daemon.connect('monitor');
  for (const path of ['/pool/owner', '/pool/typo']) await monitor.watch(path);
  for (const path of ['/pool/owner', '/pool/count']) await xl.write(path, '0');
  for (const attempt of [1, 2, 3]) {
    await xl.start();
    await xl.write('/pool/count', Number(await xl.read('/pool/count')) + 1);
    if (attempt < 3) await libvirtd.write('/pool/count', 10 * attempt);
    assert.equal(await xl.end(), attempt < 3 ? 'EAGAIN' : 'OK');
  }
  // More changes than the chart loads at once, so that the retries are out of reach at first.
  for (let i = 0; i < 420; ++i) await libvirtd.write('/noise', i);
  await xl.start();
  await xl.write('/pool/owner', 'xl');
  await libvirtd.write('/pool/owner', 'libvirt');
  for (let i = 0; i < 30; ++i) await (await daemon.connect(`script${i}`)).write('/noise', i);
  assert.equal(await xl.end(), 'OK');
  await daemon.waitForHistory();
  server = await startServer([], daemon.environment);
  browser = await startBrowser();
  page = await openPage(browser, server, { path: '#/transactions' });
});
after(async () => {
  await browser?.close();
  await server?.stop();
  await daemon?.stop();
  await rm(dir, { recursive: true, force: true });
  assert.deepEqual(page.errors, []);
});

test('the keyboard finds an overwrite among many clients, with both lanes in view', async () => {
  const [
    {
      seq,
      transaction: {
        overwrites: [lost],
      },
    },
  ] = await query('log', '--overwrites');
  await see('.race', `overwrote #${lost.seq} by libvirtd`);
  for (const key of ['j', 'Enter']) await page.keyboard.press(key);
  await expectSelected(seq);
  await see('aside .outcome', /Overwrote #\d+ by libvirtd.* in \/pool\/owner/);
  await see('aside .nodes li', /libvirt.*xl/);
  await see(`.arrow[data-from="${lost.seq}"][data-to="${seq}"]`);
  await waitForFrames(page);
  assert.equal(await page.locator('.client').count(), 32);
  const frame = await page.locator('.clients').boundingBox();
  for (const box of [await mark(seq).boundingBox(), await mark(lost.seq).boundingBox()]) {
    assert.ok(box.y >= frame.y && box.y + box.height <= frame.y + frame.height);
  }
});

test('a matching watch expands to all watches of its client', async () => {
  await show((await query('log', '--overwrites'))[0].seq);
  await page.locator('.watches summary', { hasText: /monitor.*\/pool\/owner/ }).click();
  await see('.watches li', '/pool/typo');
  await assertAccessible(page);
});

test('an attempt encloses its cause on both axes, and follows the previous attempt', async () => {
  const [second, first] = await query('log', '--failed');
  for (const axis of ['', '&axis=time']) {
    await show(second.seq, axis);
    const [bar, cause] = [
      await mark(second.seq).boundingBox(),
      await mark(second.conflicts_with.seq).boundingBox(),
    ];
    const at = cause.x + cause.width / 2;
    assert.ok(bar.width > 10 && bar.x <= at && at <= bar.x + bar.width, axis);
  }
  await show(second.seq);
  const [earlier, later] = [
    await mark(first.seq).boundingBox(),
    await mark(second.seq).boundingBox(),
  ];
  assert.ok(earlier.x + earlier.width < later.x && earlier.y === later.y);
  await see('.scale', 'Lengths are not durations');
  await see('.steps-taken', /read ✕\/pool\/count 10write\/pool\/count 11/);
  await see('.attempts', /1\. .*conflict with.*2\. .*conflict with.*3\. .*committed/);
  assert.equal(await page.locator('.race', { hasText: '/pool/count' }).count(), 1);
  await assertAccessible(page);
});

test('keys step through the transactions and zoom', async () => {
  const [second, first] = await query('log', '--failed');
  await show(second.seq);
  await page.keyboard.press('p');
  await expectSelected(first.seq);
  await page.keyboard.press('n');
  await expectSelected(second.seq);
  const { width } = await mark(second.seq).boundingBox();
  for (const [key, factor] of [
    ['-', 0.5],
    ['0', 1],
  ]) {
    await page.keyboard.press(key);
    await waitForFrames(page);
    assert.ok(Math.abs((await mark(second.seq).boundingBox()).width - factor * width) < 1, key);
  }
});

test('closing the panel keeps the position', async () => {
  const [{ seq }] = await query('log', '--failed');
  await show(seq);
  await page.keyboard.press('Escape');
  await page.locator('aside').waitFor({ state: 'detached' });
  await waitForFrames(page);
  assert.ok(await mark(seq).isVisible());
  await page.getByText('Newest').click();
  await see('.marks .mark.is-overwrite');
});

test('a filter keeps the causes of the transactions that it selects', async () => {
  const [{ seq, conflicts_with: cause }] = await query('log', '--failed');
  await show(seq, '&by=xl');
  await see(`.arrow[data-from="${cause.seq}"]`);
  await see('.client', 'libvirtd');
});

test('a branch in the log spans exactly the concurrent changes', async () => {
  await page.goto(`${server.origin}/#/log?path=/pool`);
  await see('.log .change', /create.*owner/);
  const branches = await page
    .locator('.log .change')
    .evaluateAll((rows) => rows.map((row) => row.querySelector('.branch')?.classList[1] ?? ''));
  assert.deepEqual(branches, [
    'is-overwrite',
    'is-overwrite',
    '',
    ...Array(4).fill('is-conflict'),
    '',
    '',
  ]);
  await assertAccessible(page);
});

test('an aborted transaction appears without a reload', async () => {
  await page.goto(`${server.origin}/#/transactions`);
  await see('.race', 'overwrote');
  await xl.start();
  await xl.write('/pool/draft', '1');
  await xl.end('F');
  await see('.race', /aborted.*\/pool\/draft/);
});
