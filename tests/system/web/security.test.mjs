// Security and robustness tests of the web UI against a real daemon: guest-controlled content,
// cross-origin access, invalid requests, and loss of the server or the daemon.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import http from 'node:http';
import net from 'node:net';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import {
  assertAccessible,
  eventually,
  openPage,
  startBrowser,
  startDaemon,
  startServer,
  timeoutMs,
  vxs,
  waitForFrames,
} from './support.mjs';

const run = promisify(execFile);
const xssPayload = '<img src=x onerror=document.title="owned">';
let dir;
let daemon;
let server;
let browser;
let page;

/// Causes a conflict: a transaction reads `path`, and another client writes `value` to it before
/// the commit.
async function makeConflict(path, value) {
  const client = await daemon.connect('<img src=x>');
  await client.start();
  await client.read(path);
  await client.write('/tool/copy', value);
  await daemon.write(path, value);
  assert.equal(await client.end(), 'EAGAIN');
}

before(async () => {
  dir = await mkdtemp('/tmp/vxs-web-');
  daemon = await startDaemon(dir);
  const { write } = daemon;
  await write('/local/domain/7/name', xssPayload);
  await write('/local/domain/7/device/vif/0/state', xssPayload);
  await write(`/tool/${'x'.repeat(200)}`, xssPayload.repeat(20));
  // vxs ignores a name that starts with "<".
  await write('/local/domain/8/name', `vm${xssPayload}`);
  await write('/tool/bidi', 'ab\u202Ecd\u0007');
  await makeConflict(`/tool/${'x'.repeat(200)}`, xssPayload);
  await daemon.waitForHistory();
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

const navigate = (path) => page.goto(`${server.origin}/${path}`);

test('escapes HTML in a guest name in every view', async () => {
  const [conflict] = await vxs(['log', '--failed'], daemon.environment);
  for (const path of [
    '#/',
    '#/timeline?vm=dom7',
    '#/log',
    '#/log?change=3',
    '#/tree?path=/local/domain/7/name',
    '#/compare?from=2',
    `#/transactions?change=${conflict.seq}`,
    '#/writers?grouping=paths',
    `#/search?q=${encodeURIComponent(xssPayload)}`,
  ]) {
    await navigate('icon.svg'); // Clear the previous view.
    await navigate(path);
    await page.locator('main', { hasText: /onerror|domain\/7/ }).waitFor();
    // Delay: the window in which no injected script may run.
    await sleep(300);
    assert.equal(await page.locator('img').count(), 0, path);
    assert.doesNotMatch(await page.title(), /owned/);
    assert.deepEqual(page.errors, [], path);
  }
});

test('escapes HTML in a suggested name', async () => {
  await page.fill('#search', 'onerror');
  await page.getByRole('option', { name: xssPayload }).click();
  await page.locator('aside h2', { hasText: `vm${xssPayload} (dom8)` }).waitFor();
  assert.equal(await page.locator('img').count(), 0);
});

test('a copied command passes hostile text to vxs as one argument', async () => {
  for (const vm of [
    "a'; echo owned; '",
    '$(echo owned) `echo owned` *',
    '--repository=/x',
    '~',
    '#7',
    'a\necho owned',
  ]) {
    await navigate('icon.svg');
    await navigate(`#/timeline?vm=${encodeURIComponent(vm)}`);
    const command = await page.locator('aside .command code').getAttribute('title');
    const { stdout } = await run('bash', ['-c', `vxs() { printf '[%s]' "$@"; }; ${command}`]);
    assert.equal(stdout, `[why]${vm.startsWith('-') ? '[--]' : ''}[${vm.replace('\n', '\\n')}]`);
  }
});

test('the overview shows the health, version and request rate of the daemon', async () => {
  const socket = net.connect(daemon.environment.XENSTORED_PATH).resume();
  const path = Buffer.from('/tool/ready\0');
  const read = Buffer.concat([Buffer.from(new Uint32Array([2, 0, 0, path.length]).buffer), path]);
  const timer = setInterval(() => socket.write(Buffer.concat(Array(100).fill(read))), 100);
  const tab = await openPage(browser, server, { path: '#/writers' });
  try {
    await tab.locator('.state.live', { hasText: 'Daemon healthy' }).waitFor();
    const [status] = await vxs(['status'], daemon.environment);
    assert.equal(await tab.locator('#top .version').getAttribute('title'), status.daemon.version);
    // At most 1,000 requests per second are sent, and far fewer on a loaded machine.
    await tab.locator('.figure', { hasText: /^(1,\d{3}|\d{2,3}) requests\/s/ }).waitFor();
    await tab.reload();
    await tab.locator('.requests tr', { hasText: '/tool/ready' }).waitFor();
  } finally {
    clearInterval(timer);
    socket.destroy();
    await tab.context().close();
  }
});

test('the Hosts view lists the VMs of all hosts and escapes their names', async () => {
  const tab = await openPage(browser, server, { viewport: { width: 390, height: 800 } });
  // Mock the output of `vxs pool vms --json`, because the real command needs etcd.
  const vm = {
    vm: xssPayload,
    uuid: '6f1c0a52-7d1e-4c59-9a55-0c1d2e3f4a5b',
    domid: 7,
    start_time: '2026-12-20T22:35:10Z',
  };
  const rows = [
    { ...vm, host: 'xen1', host_reachable: true, duplicate_hosts: ['xen2'] },
    { ...vm, host: 'xen3', host_reachable: false, duplicate_hosts: [] },
  ];
  await tab.route('**/api/pool?*', (route) =>
    route.fulfill({ body: rows.map((row) => `${JSON.stringify(row)}\n`).join('') }),
  );
  await tab.evaluate(() => sessionStorage.setItem('member', 'xen1'));
  await tab.reload();
  await tab.locator('#views a', { hasText: 'Hosts' }).waitFor();
  await tab.keyboard.press('7');
  await tab.locator('tr.bad', { hasText: `${xssPayload} ▲ also running on xen2` }).waitFor();
  await tab.locator('tr', { hasText: 'xen3 unreachable' }).waitFor();
  await assertAccessible(tab);
  assert.equal(await tab.locator('img').count(), 0);
  assert.deepEqual(tab.errors, []);
  await tab.context().close();
});

test('long guest values do not overflow a phone screen', async () => {
  const phone = await openPage(browser, server, { viewport: { width: 390, height: 800 } });
  for (const path of [
    '#/log',
    '#/compare?from=2',
    '#/transactions',
    '#/writers?grouping=paths',
    '#/search?q=onerror',
  ]) {
    await phone.goto(`${server.origin}/${path}`);
    const view = phone.locator(`.view.${/\w+/.exec(path)}`, { hasText: /xxx/ });
    assert.equal(
      await view.evaluate((element) => element.scrollWidth - element.clientWidth),
      0,
      path,
    );
  }
  await phone.context().close();
});

test('escapes bidirectional and control characters', async () => {
  await navigate('#/tree?path=/tool/bidi');
  await page.locator('aside dd', { hasText: 'ab\\u202ecd\\x07' }).waitFor();
});

test('blocks injected markup and scripts', async () => {
  const blocked = await page.evaluate(() => {
    const injections = [
      () => (document.createElement('b').innerHTML = '<i>x</i>'),
      () => (document.createElement('script').textContent = 'document.title = "owned"'),
      () => setTimeout('document.title = "owned"'),
    ];
    return injections.map((inject) => {
      try {
        inject();
        return false;
      } catch {
        return true;
      }
    });
  });
  assert.deepEqual(blocked, [true, true, true]);
  page.errors.length = 0; // Discard the errors that the browser logged for these attempts.
});

/// Sends a raw HTTP request and returns the status code. Unlike a browser, this can set any header.
function httpStatus(path, headers, method = 'GET') {
  return new Promise((resolve, reject) => {
    const { hostname, port } = new URL(server.origin);
    const request = http.request({
      host: hostname === 'localhost' ? '127.0.0.1' : hostname,
      port,
      path,
      method,
      headers,
    });
    request.on('response', (response) =>
      response.resume().on('end', () => resolve(response.statusCode)),
    );
    request.on('error', reject);
    request.end();
  });
}

/// Asserts that a query fails with HTTP status `code`. If the query takes five seconds, the server
/// has already sent status 200 and an empty keep-alive line, so only the last line reports the
/// error.
async function assertQueryFails(path, code, headers) {
  const response = await fetch(`${server.origin}${path}`, { headers });
  const text = await response.text();
  assert.equal(response.status, text.startsWith('\n') ? 200 : code, path);
  assert.ok(JSON.parse(text).error, path);
}

test('rejects a wrong Host, a missing token, a foreign origin and POST', async () => {
  const Authorization = `Bearer ${server.token}`;
  assert.equal(await httpStatus('/api/status', { Authorization }), 200);
  assert.equal(await httpStatus('/api/status', { Authorization, Host: 'evil.example' }), 421);
  assert.equal(await httpStatus('/', { Host: 'evil.example' }), 421);
  assert.equal(await httpStatus('/api/status', {}), 401);
  assert.equal(await httpStatus('/api/status', { Authorization: `Bearer ${'0'.repeat(32)}` }), 401);
  assert.equal(
    await httpStatus('/api/status', { Authorization, 'Sec-Fetch-Site': 'cross-site' }),
    403,
  );
  assert.equal(
    await httpStatus('/api/status', { Authorization, Origin: 'https://evil.example' }),
    403,
  );
  assert.equal(await httpStatus('/api/status', { Authorization }, 'POST'), 405);
  assert.equal(await httpStatus('/api/status', { Authorization, 'Time-Zone': '/etc/hosts' }), 400);
  assert.equal(await httpStatus('/api/restore?path=/&at=1', { Authorization }), 400);
  await assertQueryFails('/api/log?path=/none', 404, { Authorization });
  await assertQueryFails('/api/log?since=nonsense', 400, { Authorization });
  assert.equal(await httpStatus('/../../etc/passwd', {}), 404);
  assert.equal(await httpStatus('/', {}, 'HEAD'), 200);
});

test('blocks cross-origin reads', async () => {
  const foreignServer = http
    .createServer((_, response) => response.end('<title>other</title>'))
    .listen(0, '127.0.0.1');
  await once(foreignServer, 'listening');
  const foreign = await browser.newPage();
  foreign.setDefaultTimeout(timeoutMs);
  await foreign.goto(`http://127.0.0.1:${foreignServer.address().port}/`);
  const succeeded = await foreign.evaluate(
    (origin) =>
      fetch(`${origin}/`).then(
        () => true,
        () => false,
      ),
    server.origin,
  );
  assert.equal(succeeded, false);
  await foreign.close();
  foreignServer.close();
});

test('shows instructions if the token is missing', async () => {
  const anonymous = await browser.newPage();
  anonymous.setDefaultTimeout(timeoutMs);
  await anonymous.goto(server.origin);
  await anonymous.getByText('Open the full URL').waitFor();
  await anonymous.close();
});

test('a new tab gets the token from an open tab, and another port does not', async () => {
  const first = await openPage(browser, server, { path: '#/log' });
  const context = first.context();
  context.setDefaultTimeout(timeoutMs);
  const open = async (url) => {
    const tab = await context.newPage();
    await tab.goto(url);
    return tab;
  };
  const otherServer = await startServer([], daemon.environment);
  try {
    const otherPort = await open(`${otherServer.origin}/icon.svg`);
    await otherPort.evaluate(() => {
      window.received = [];
      window.channel = new BroadcastChannel('session');
      window.channel.onmessage = ({ data }) => window.received.push(data);
      window.channel.postMessage('request');
    });
    await open(`${server.origin}/#token=expired`);
    const second = await open(first.url());
    await second.locator('.log .change').first().waitFor();
    assert.deepEqual(await otherPort.evaluate(() => window.received), []);
    assert.deepEqual(await context.cookies(), []);
    assert.equal(await second.evaluate(() => localStorage.length), 0);
    for (const tab of [first, second]) await tab.close();
    await (await open(server.origin)).getByText('Open the full URL').waitFor();
  } finally {
    await context.close();
    await otherServer.stop();
  }
});

test('reports a stopped server and reconnects after a restart', async () => {
  const { port } = new URL(server.origin);
  await page.locator('.change').first().waitFor();
  assert.equal(await server.stop(), 0);
  await page.locator('.state.disconnected').waitFor();
  assert.ok((await page.locator('.change').count()) > 0, 'the loaded changes remain visible');
  server = await startServer([], daemon.environment, port);
  await page.getByText('Open the full URL').waitFor(); // The new server has a different token.
  const view = page.url();
  await page.goto(server.address);
  await page.locator('.state.live').waitFor();
  assert.equal(page.url(), view);
});

test('closing the page terminates its child processes on the server', async () => {
  await page.context().close();
  const children = async () => {
    const { stdout } = await run('ps', ['--ppid', String(server.pid), '-o', 'args=']).catch(() => ({
      stdout: '',
    }));
    return stdout.trim();
  };
  await eventually('the child processes to exit', async () => (await children()) === '');
});

test('renders a guest with hundreds of devices', async () => {
  const nodes = Array.from({ length: 200 }, (_, i) => [
    `/local/domain/7/device/vbd/${i}/state`,
    '1',
  ]);
  await run('xenstore-write', nodes.flat(), { env: daemon.environment });
  const tab = await openPage(browser, server, { path: '#/constructor?show=constructor' });
  await tab.locator('.lane.device').nth(190).scrollIntoViewIfNeeded();
  await waitForFrames(tab);
  assert.ok((await tab.locator('.lane.device').count()) > 0);
  assert.deepEqual(tab.errors, []);
  await tab.context().close();
});

test('reports a recent crash with advice', async () => {
  const record = `${daemon.environment.XENSTORED_RUNDIR}/.vxenstored/reports/socket.crashes`;
  const nowUs = Date.now() * 1000;
  await writeFile(record, `5 5 ${nowUs} ${nowUs} signal 11, SIGSEGV\n`);
  const tab = await openPage(browser, server);
  await tab.locator('[role=alert]', { hasText: /crashed 5 times.*SIGSEGV.*journalctl/ }).waitFor();
  await tab.context().close();
  await rm(record);
});

test('shows an alert instead of the live badge if the daemon is down', async () => {
  await daemon.stop();
  const tab = await openPage(browser, server);
  await tab.locator('[role=alert]', { hasText: 'cannot connect to' }).waitFor();
  assert.equal(await tab.locator('.state.live').count(), 0);
});
