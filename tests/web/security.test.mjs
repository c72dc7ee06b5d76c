// Guests write what the page shows, and other pages of the same browser try to reach its server.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import http from 'node:http';
import net from 'node:net';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { openPage, patienceMs, startBrowser, startDaemon, startServer } from './support.mjs';

const run = promisify(execFile);
const hostile = '<img src=x onerror=document.title="owned">';
let dir;
let daemon;
let server;
let browser;
let page;

/// A transaction reads `path`, and fails because `value` is written there before it ends.
async function makeConflict(path, value) {
  const [READ, START, END, WRITE] = [2, 6, 7, 11];
  const socket = net.connect(daemon.environment.XENSTORED_PATH);
  async function request(type, transaction, text) {
    const head = new Uint32Array([type, 0, transaction, Buffer.byteLength(text)]);
    socket.write(Buffer.concat([Buffer.from(head.buffer), Buffer.from(text)]));
    const [answer] = await once(socket, 'data');
    return answer.toString('latin1', head.byteLength, answer.length - 1);
  }
  const id = Number(await request(START, 0, '\0'));
  await request(READ, id, `${path}\0`);
  await request(WRITE, id, `/tool/copy\0${value}`);
  await daemon.write(path, value);
  assert.equal(await request(END, id, 'T\0'), 'EAGAIN');
  socket.end();
}

before(async () => {
  dir = await mkdtemp('/tmp/vxs-web-');
  daemon = await startDaemon(dir);
  const { write } = daemon;
  await write('/local/domain/7/name', hostile);
  await write('/local/domain/7/device/vif/0/state', hostile);
  await write(`/tool/${'x'.repeat(200)}`, hostile.repeat(20));
  await write('/tool/turned', 'ab\u202Ecd\u0007');
  await makeConflict(`/tool/${'x'.repeat(200)}`, hostile);
  await daemon.settle();
  server = await startServer([], daemon.environment);
  browser = await startBrowser();
  page = await openPage(browser, server);
});
after(async () => {
  await browser?.close();
  await server?.stop();
  await daemon?.stop();
  await rm(dir, { recursive: true, force: true });
});

const go = (place) => page.goto(`${server.origin}/${place}`);

test('a guest named <img onerror=…> is text in every view', async () => {
  for (const place of ['#/', '#/timeline?vm=dom7', '#/log', '#/log?change=3', '#/tree?path=/local/domain/7/name',
    '#/conflicts', '#/writers?by=path', `#/search?q=${encodeURIComponent(hostile)}`]) {
    await go('icon.svg'); // so that the text of the view before is gone
    await go(place);
    await page.locator('main', { hasText: /onerror|domain\/7/ }).waitFor();
    await sleep(300);
    assert.equal(await page.locator('img').count(), 0, place);
    assert.doesNotMatch(await page.title(), /owned/);
    assert.deepEqual(page.faults, [], place);
  }
});

test('the VMs of all hosts are a view, in which a hostile name is text', async () => {
  const other = await openPage(browser, server, { viewport: { width: 390, height: 800 } });
  // Lines of `vxs fleet vms --json`, which needs etcd.
  const vm = { vm: hostile, uuid: '6f1c0a52-7d1e-4c59-9a55-0c1d2e3f4a5b', domid: 7, start_time: '2026-12-20T22:35:10Z' };
  const rows = [
    { ...vm, host: 'xen1', host_reachable: true, duplicate_hosts: ['xen2'] },
    { ...vm, host: 'xen3', host_reachable: false, duplicate_hosts: [] },
  ];
  await other.route('**/api/fleet?*', (route) => route.fulfill({ body: rows.map((row) => `${JSON.stringify(row)}\n`).join('') }));
  await other.reload();
  await other.locator('#views a', { hasText: 'Hosts' }).waitFor();
  await other.keyboard.press('6');
  await other.locator('tr.bad', { hasText: `${hostile} ▲ also running on xen2` }).waitFor();
  await other.locator('tr', { hasText: 'xen3 unreachable' }).waitFor();
  assert.equal(await other.locator('img').count(), 0);
  assert.deepEqual(other.faults, []);
  await other.context().close();
});

test('long texts of a guest make no view wider than a phone', async () => {
  const phone = await openPage(browser, server, { viewport: { width: 390, height: 800 } });
  for (const place of ['#/log', '#/conflicts', '#/writers?by=path', '#/search?q=onerror']) {
    await phone.goto(`${server.origin}/${place}`);
    const view = phone.locator(`.view.${/\w+/.exec(place)}`, { hasText: /xxx/ });
    assert.equal(await view.evaluate((it) => it.scrollWidth - it.clientWidth), 0, place);
  }
  await phone.context().close();
});

test('characters that turn or hide text are seen', async () => {
  await go('#/tree?path=/tool/turned');
  await page.locator('aside dd', { hasText: 'ab\\u202ecd\\x07' }).waitFor();
});

test('what gets into the page cannot run', async () => {
  const refused = await page.evaluate(() => {
    const tries = [
      () => (document.createElement('b').innerHTML = '<i>x</i>'),
      () => (document.createElement('script').textContent = 'document.title = "owned"'),
      () => setTimeout('document.title = "owned"'),
    ];
    return tries.map((one) => {
      try {
        one();
        return false;
      } catch {
        return true;
      }
    });
  });
  assert.deepEqual(refused, [true, true, true]);
  page.faults.length = 0; // the browser told of each
});

/// The status of a request that a browser would not let a page make.
function status(path, headers, method = 'GET') {
  return new Promise((resolve, reject) => {
    const { hostname, port } = new URL(server.origin);
    const request = http.request({ host: hostname === 'localhost' ? '127.0.0.1' : hostname, port, path, method, headers });
    request.on('response', (response) => response.resume().on('end', () => resolve(response.statusCode)));
    request.on('error', reject);
    request.end();
  });
}

/// Asks that vxs refuses a question with this status. An answer that takes five seconds has begun with 200 and an
/// empty line, so that only its last line tells of the error.
async function assertRefused(path, code, headers) {
  const response = await fetch(`${server.origin}${path}`, { headers });
  const text = await response.text();
  assert.equal(response.status, text.startsWith('\n') ? 200 : code, path);
  assert.ok(JSON.parse(text).error, path);
}

test('wrong Host, no token, another origin, a POST', async () => {
  const Authorization = `Bearer ${server.token}`;
  assert.equal(await status('/api/status', { Authorization }), 200);
  assert.equal(await status('/api/status', { Authorization, Host: 'evil.example' }), 421);
  assert.equal(await status('/', { Host: 'evil.example' }), 421);
  assert.equal(await status('/api/status', {}), 401);
  assert.equal(await status('/api/status', { Authorization: `Bearer ${'0'.repeat(32)}` }), 401);
  assert.equal(await status('/api/status', { Authorization, 'Sec-Fetch-Site': 'cross-site' }), 403);
  assert.equal(await status('/api/status', { Authorization, Origin: 'https://evil.example' }), 403);
  assert.equal(await status('/api/status', { Authorization }, 'POST'), 405);
  assert.equal(await status('/api/restore?path=/&at=1', { Authorization }), 400);
  await assertRefused('/api/log?path=/none', 404, { Authorization });
  await assertRefused('/api/log?since=nonsense', 400, { Authorization });
  assert.equal(await status('/../../etc/passwd', {}), 404);
  assert.equal(await status('/', {}, 'HEAD'), 200);
});

test('another page of the browser reads nothing', async () => {
  const other = http.createServer((_, response) => response.end('<title>other</title>')).listen(0, '127.0.0.1');
  await once(other, 'listening');
  const foreign = await browser.newPage();
  foreign.setDefaultTimeout(patienceMs);
  await foreign.goto(`http://127.0.0.1:${other.address().port}/`);
  const read = await foreign.evaluate(
    (origin) => fetch(`${origin}/`).then(
      () => true,
      () => false,
    ),
    server.origin,
  );
  assert.equal(read, false);
  await foreign.close();
  other.close();
});

test('without its token the page says what to do', async () => {
  const stranger = await browser.newPage();
  stranger.setDefaultTimeout(patienceMs);
  await stranger.goto(server.origin);
  await stranger.getByText('Open the full URL').waitFor();
  await stranger.close();
});

test('when the server ends the page says so, and finds the next one', async () => {
  const { port } = new URL(server.origin);
  await page.locator('.change').first().waitFor();
  assert.equal(await server.stop(), 0);
  await page.locator('.state.disconnected').waitFor();
  assert.ok((await page.locator('.change').count()) > 0, 'what was there stays');
  server = await startServer([], daemon.environment, port);
  await page.getByText('Open the full URL').waitFor(); // it has another token
  await page.goto(server.address);
  await page.locator('.state.live').waitFor();
});

test('a page that is closed leaves no process behind', async () => {
  await page.context().close();
  const children = async () => {
    const { stdout } = await run('ps', ['--ppid', String(server.pid), '-o', 'args=']).catch(() => ({ stdout: '' }));
    return stdout.trim();
  };
  for (let tries = 0; tries < 300 && (await children()) !== ''; ++tries) await sleep(200);
  assert.equal(await children(), '');
});

test('a guest with hundreds of devices does not blank the page', async () => {
  const nodes = Array.from({ length: 200 }, (_, i) => [`/local/domain/7/device/vbd/${i}/state`, '1']);
  await run('xenstore-write', nodes.flat(), { env: daemon.environment });
  const other = await openPage(browser, server, { path: '#/constructor?show=constructor' });
  await other.locator('.lane.device').nth(190).scrollIntoViewIfNeeded();
  await sleep(300);
  assert.ok((await other.locator('.lane.device').count()) > 0);
  assert.deepEqual(other.faults, []);
  await other.context().close();
});

test('the page reports a recent crash with advice', async () => {
  const record = `${daemon.environment.XENSTORED_PATH}.crashes`;
  const nowUs = Date.now() * 1000;
  await writeFile(record, `5 5 ${nowUs} ${nowUs} signal 11, SIGSEGV\n`);
  const other = await openPage(browser, server);
  await other.locator('[role=alert]', { hasText: /crashed 5 times.*SIGSEGV.*journalctl/ }).waitFor();
  await other.context().close();
  await rm(record);
});

test('without a daemon the page says what to do, and not that it is live', async () => {
  await daemon.stop();
  const other = await openPage(browser, server);
  await other.locator('[role=alert]', { hasText: 'cannot connect to' }).waitFor();
  assert.equal(await other.locator('.state.live').count(), 0);
});
