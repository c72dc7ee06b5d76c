// Tests the Transactions view and the graph against a real daemon, with clients that race in a
// known order.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import { promisify } from 'node:util';
import {
  assertAccessible,
  eventually,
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
  await page.goto(`${server.origin}/#/log?path=/pool&by=xl,libvirtd`);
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

/// Loads a route afresh, once the history has all changes.
async function load(route) {
  await daemon.waitForHistory();
  await page.goto(`${server.origin}/icon.svg`);
  await page.goto(`${server.origin}/#/${route}`);
}

test('the start page of a history without VMs is the Log', async () => {
  await load('');
  await see('.log .change');
  await page.locator('#views a', { hasText: 'Timeline' }).click();
  await see('.placeholder', 'No VMs yet');
});

test('an open transaction is listed, and then marked as never successful', async () => {
  const stuck = await daemon.connect('stuckd');
  await stuck.start();
  await stuck.write('/stuck', await stuck.read('/stuck'));
  await load('transactions');
  await see('.open-transactions', /stuckd.*open for .*2 requests, 1 write, last path \/stuck/);
  await xl.write('/stuck', 'first');
  assert.equal(await stuck.end(), 'EAGAIN');
  await see('.races .race', /stuckd.*never succeeded/);
  await see('.races .race', /retry succeeded.*\/pool\/count/);
  await page.locator('.open-transactions').waitFor({ state: 'detached' });
  await stuck.start();
  await load('transactions');
  for (const selector of ['.open-transactions', '.gave-up', '.marks']) await see(selector);
  await assertAccessible(page);
  await stuck.end('F');
});

test("repeats never collapse across another client's change to the node", async () => {
  const sizes = (entries) =>
    page.evaluate(async (list) => {
      const { groupRepeats } = await import('./changes.js');
      const rows = list.map(([client, path = '/a/b', op = 'write']) => ({
        author: 'sh',
        client,
        op,
        paths: [path],
      }));
      return groupRepeats(rows).map((group) => group.length);
    }, entries);
  const run = Array(5).fill(['sh[1]']);
  assert.deepEqual(await sizes([...run, ['sh[2]', '/a/bc'], ...run]), [10, 1]);
  for (const other of [['sh[2]'], ['sh[2]', '/a', 'rm'], ['sh[2]', '/', 'watch']])
    assert.deepEqual(await sizes([...run, other, ...run]), [5, 1, 5]);
  for (let i = 1; i <= 8; ++i)
    for (const client of [xl, libvirtd]) await client.write('/refcount', i);
  for (const [filter, count] of [
    ['', 16],
    ['&by=xl', 8],
    ['&by=xl&by=libvirtd', 16],
  ]) {
    await load(`log?path=/refcount${filter}`);
    await see('.change', 'create');
    assert.equal(await page.locator('.change').count(), count, filter);
  }
  await see('.filters .command', '--by=xl --by=libvirtd');
});

test('a suspicion is shown in the list, the lanes, the panel and the log', async () => {
  let row;
  // The other clients share this process, and a suspicion needs two.
  const script = () =>
    promisify(execFile)('sh', ['-c', 'for i in 1 2 3; do xenstore-write /close $i; done'], {
      env: daemon.environment,
    });
  await eventually('two writes within 100 ms', async () => {
    await Promise.all([script(), script()]);
    [row] = await query('log', '--races', '/close');
    return row?.races;
  });
  const [race] = row.races;
  await load(`transactions?change=${row.seq}`);
  await see('.race.open', `suspicion: replaced #${race.seq}`);
  await see(`.is-suspicion .arrow[data-from="${race.seq}"][data-to="${row.seq}"]`);
  await see('aside .outcome', race.message);
  await assertAccessible(page);
  await page.locator('aside .outcome a', { hasText: '/close' }).click();
  await see('.log .change.open', 'suspicion');
});

test('watches, refusals and omissions are in order with the changes', async () => {
  const waiter = await daemon.connect('waiter');
  await xl.write('/job/state', 'done');
  await waiter.watch('/job/state');
  assert.equal(await waiter.write('/job/eth0.100', '1'), 'EINVAL');
  await waiter.unwatch('/job/state');
  await xl.rm('/job');
  await load('log?path=/job');
  await see('.change', 'create');
  const rows = await query('log', '--graph', '/job');
  assert.deepEqual(
    rows.map(({ op }) => op),
    ['rm', 'unwatch', 'refused', 'watch', 'create'],
  );
  assert.deepEqual(
    await page.locator('.change .seq').allInnerTexts(),
    rows.map(({ seq }) => `#${seq}`),
  );
  await show(rows[3].seq, '&path=/job');
  const positions = await Promise.all(
    rows.map(async ({ seq }) => (await mark(seq).boundingBox()).x),
  );
  assert.deepEqual(
    positions,
    [...positions].sort((a, b) => b - a),
  );
  await see('aside dl', /waiter.*Watched\/job\/state/);
  await assertAccessible(page);
  await page.locator('.marks .mark.is-rejected').click();
  await see('aside dl', /WRITE \/job\/eth0\.100.*EINVAL/);
  for (let i = 0; i < 100; ++i) await waiter.write('/job/eth0.100', '1');
  await load('transactions?by=waiter');
  await see('.marks .mark.is-omitted');
});

test('a link scrolls to an old change, even within a group of repeats', async () => {
  const { seq } = (await query('log', '/noise')).at(-20);
  await load(`log?change=${seq}`);
  await page.waitForFunction(
    () => document.querySelector('.change.open')?.getBoundingClientRect().bottom <= innerHeight,
  );
  await page.getByText('Show the newest changes').click();
  await see('.log .change', '/pool/owner');
});

test('search finds a node by its name, and opens a commit by its ID', async () => {
  await load('search?q=owner');
  await see('section:has(h2:has-text("Nodes")) .change', '/pool/owner');
  const [{ seq, commit }] = await query('log', '--overwrites');
  await load(`search?q=${commit.slice(0, 10)}`);
  await see('aside h2', `#${seq}`);
});

test('the search for suspicions extends to the whole history', async () => {
  for (let i = 0; i < 5000; ++i) await xl.write('/flood', i);
  await load('transactions');
  await page.getByText('Search the whole history').click();
  await see('.race', /suspicion.*\/close/);
});

test('the pause after a slow refresh is at most five seconds', async () => {
  const slowPage = await openPage(browser, server, { path: '#/log' });
  await slowPage.locator('.log .change').first().waitFor();
  await slowPage.evaluate(() => {
    // By the page's clock, each request takes a minute. Timers are recorded and expire at once.
    const { fetch, setTimeout: startTimer } = window;
    let now = Math.ceil(performance.now());
    performance.now = () => now;
    window.fetch = (...request) => {
      now += 60_000;
      return fetch(...request);
    };
    window.pauses = [];
    window.setTimeout = (callback, ms = 0) => {
      window.pauses.push(ms);
      return startTimer(callback);
    };
  });
  const longestPause = () => slowPage.evaluate(() => Math.max(...window.pauses));
  await eventually('a long pause', async () => {
    await xl.write('/slow', performance.now());
    return (await longestPause()) >= 5000;
  });
  assert.equal(await longestPause(), 5000);
  await slowPage.context().close();
});
