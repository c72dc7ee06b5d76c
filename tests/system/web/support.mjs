// Shared helpers for the web UI tests. They start the daemon, the web server and Debian's Chromium.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import net from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const build = process.env.VXS_BUILD_DIR;
if (!build) throw new Error('VXS_BUILD_DIR is not set: run tests/system/web/run');
// `run` installs the packages in the build directory to keep the source tree clean.
const require = createRequire(`${build}/tests/system/web/npm/`);
const { chromium } = require('playwright-core');

/// Default timeout. It is long because the machine may be loaded and `vxs web` runs at low
/// priority.
export const timeoutMs = Number(process.env.VXS_WEB_TIMEOUT_MS ?? 300_000);

/// Polls the asynchronous `condition` until it is true. Throws after `timeoutMs`.
export async function eventually(description, condition) {
  for (const deadline = performance.now() + timeoutMs; !(await condition());) {
    if (performance.now() > deadline) throw new Error(`timed out waiting for ${description}`);
    // Delay: the polling interval.
    await sleep(100);
  }
}

/// Waits until the page has handled earlier scrolling and drawn the result.
export async function waitForFrames(page) {
  for (let i = 0; i < 3; ++i)
    await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(resolve)));
}

/// Waits until no query of the view or its panels is loading. One result may start further queries.
export async function settle(page) {
  const isSettled = async () => {
    for (let i = 0; i < 4; ++i) {
      await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
      const isLoading = [...document.querySelectorAll('.placeholder')].some(
        (element) => element.textContent === 'Loading…' && element.checkVisibility(),
      );
      if (isLoading || !document.querySelector('main[aria-busy=false]')) return false;
    }
    return true;
  };
  await eventually(
    'the page to load',
    async () => (await page.evaluate(isSettled)) && page.requests.size === 0,
  );
}

/// Asserts that axe-core finds nothing in the light colour scheme, and no colour problem in the
/// dark.
export async function assertAccessible(page) {
  await page.locator('main.stale').waitFor({ state: 'detached' });
  if (!(await page.evaluate(() => 'axe' in window)))
    await page.evaluate(require('axe-core').source);
  for (const [colorScheme, runOnly] of [
    ['dark', ['color-contrast', 'link-in-text-block']],
    ['light', undefined],
  ]) {
    await page.emulateMedia({ colorScheme });
    const findings = await page.evaluate(
      async (options) => {
        const { violations } = await window.axe.run(options);
        return violations.map(
          ({ id, nodes: [node] }) => `${id}: ${node.target}: ${node.failureSummary}`,
        );
      },
      { runOnly, resultTypes: ['violations'], preload: false },
    );
    assert.equal(findings.join('\n'), '', `${page.url()} (${colorScheme})\n${findings.join('\n')}`);
  }
}

/// Connects a minimal Xenstore client, which the history records under the command `name`. Its
/// methods return the reply or the name of the error.
async function connectClient(socketPath, name) {
  const [READ, WATCH, UNWATCH, START, END, WRITE, RM, WATCH_EVENT] = [2, 4, 5, 6, 7, 11, 13, 15];
  const socket = net.connect(socketPath).on('error', () => {});
  let transaction = 0;
  let input = Buffer.alloc(0);
  socket.on('data', (bytes) => {
    input = Buffer.concat([input, bytes]);
    for (
      let end;
      input.length >= 16 && input.length >= (end = 16 + input.readUInt32LE(12));
      input = input.subarray(end)
    ) {
      if (input.readUInt32LE(0) !== WATCH_EVENT)
        socket.emit('reply', input.toString('utf8', 16, end).replace(/\0$/, ''));
    }
  });
  async function request(type, ...parts) {
    const payload = Buffer.concat(
      parts.map((part) => (Buffer.isBuffer(part) ? part : Buffer.from(`${part}`))),
    );
    const header = new Uint32Array([type, 0, transaction, payload.length]);
    socket.write(Buffer.concat([Buffer.from(header.buffer), payload]));
    return (await once(socket, 'reply'))[0];
  }
  // The daemon identifies the process at its first request.
  writeFileSync('/proc/self/comm', name);
  await request(READ, '/\0');
  return {
    read: (path) => request(READ, `${path}\0`),
    write: (path, value) => request(WRITE, `${path}\0`, value),
    rm: (path) => request(RM, `${path}\0`),
    unwatch: (path) => request(UNWATCH, `${path}\0token\0`),
    watch: (path) => request(WATCH, `${path}\0token\0`),
    start: async () => (transaction = Number(await request(START, '\0'))),
    end: (flag = 'T') => request(END, `${flag}\0`).finally(() => (transaction = 0)),
  };
}

/// Runs `vxs --json` and returns the objects that it prints, whatever its exit status.
export async function vxs(args, environment = process.env) {
  // If vxs exits with a non-zero status, the error object contains its output.
  const { stdout } = await promisify(execFile)(`${build}/tools/vxs`, ['--json', ...args], {
    env: environment,
    maxBuffer: 1 << 26,
  }).catch((error) => error);
  return stdout
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line));
}

/// Creates a history at `repository` from a file in tests/recordings: a recorded history, or the
/// dump or log of another daemon.
export async function loadRecording(name, repository) {
  const script = name.endsWith('.fast-export')
    ? 'GIT_DEFAULT_REF_FORMAT=files git init --quiet --bare --object-format=sha1 ' +
      '--initial-branch=main "$2" && xzcat "$1" | git --git-dir "$2" fast-import --quiet'
    : 'xzcat "$1" | "$0" ingest - --output "$2"';
  const file = fileURLToPath(new URL(`../../recordings/${name}.xz`, import.meta.url));
  await promisify(execFile)('bash', [
    '-o',
    'pipefail',
    '-c',
    script,
    `${build}/tools/vxs`,
    file,
    repository,
  ]);
}

/// Serves the quickstart's sample history from `dir`. Returns {repository, server, routes}. The
/// routes lead to the two scenes of the documentation: the diagnosis of a VM whose bridge did not
/// exist, and a transaction that was retried.
export async function serveSample(dir) {
  const repository = `${dir}/host.git`;
  await loadRecording('vxenstored/sample.fast-export', repository);
  const [{ seq }] = await vxs(['-R', repository, 'log', '--failed', 'web2:memory/target']);
  return {
    repository,
    server: await startServer(['--repository', repository], { TZ: 'UTC' }),
    routes: { failure: '#/timeline?vm=vm02', race: `#/transactions?change=${seq}` },
  };
}

/// Starts a daemon that keeps all its files in `dir`.
/// Returns {environment, pid, write(path, value), connect(name), waitForHistory(), stop()}.
export async function startDaemon(dir) {
  const environment = { ...process.env, XENSTORED_RUNDIR: dir, XENSTORED_PATH: `${dir}/socket` };
  const options = ['--no-fork', '--xen', 'off', '--pid-file', `${dir}/pid`];
  const child = spawn(`${build}/daemon/vxenstored`, options, {
    env: environment,
    stdio: 'inherit',
  });
  const write = (path, value) =>
    promisify(execFile)('xenstore-write', [path, value], { env: environment });
  await eventually('the daemon', () =>
    write('/tool/ready', '1').then(
      () => true,
      () => false,
    ),
  );
  return {
    environment,
    pid: child.pid,
    write,
    connect: (name) => connectClient(environment.XENSTORED_PATH, name),
    /// Waits until the history has caught up. vxs itself waits for only two seconds.
    async waitForHistory() {
      await eventually(
        'the history',
        async () => (await vxs(['status'], environment))[0].daemon?.history_lag_records === 0,
      );
    },
    async stop() {
      child.kill('SIGTERM');
      if (child.exitCode === null) await once(child, 'exit');
    },
  };
}

/// Starts `vxs web` with the given global options, on `port` or by default on a free port.
/// Returns {address, origin, token, ssh, pid, stop()}.
export async function startServer(options, environment = {}, port = 0) {
  const child = spawn(
    `${build}/tools/vxs`,
    [...options, '--json', 'web', '--listen', `127.0.0.1:${port}`],
    {
      stdio: ['ignore', 'pipe', 'inherit'],
      env: { ...process.env, ...environment },
    },
  );
  const [line] = await Promise.race([
    once(createInterface(child.stdout), 'line'),
    once(child, 'exit').then(() => {
      throw new Error('vxs web exited unexpectedly');
    }),
  ]);
  const { url: address, ssh_command: ssh } = JSON.parse(line);
  const url = new URL(address);
  return {
    address,
    ssh,
    pid: child.pid,
    origin: url.origin,
    token: new URLSearchParams(url.hash.slice(1)).get('token'),
    async stop() {
      child.kill('SIGTERM');
      const [code] = child.exitCode === null ? await once(child, 'exit') : [child.exitCode];
      return code;
    },
  };
}

export const startBrowser = () =>
  chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox', '--disable-gpu'] });

/// Returns an empty page in a new browser context. Exceptions and console errors are collected in
/// `page.errors`.
export async function newPage(browser, options = {}) {
  const context = await browser.newContext({
    viewport: { width: 1280, height: 720 },
    timezoneId: 'UTC',
    ...options,
  });
  const page = await context.newPage();
  page.setDefaultTimeout(timeoutMs);
  page.errors = [];
  page.requests = new Set(); // Those that are in progress and will end.
  page.on('request', (request) => request.url().includes('follow=1') || page.requests.add(request));
  for (const event of ['requestfinished', 'requestfailed'])
    page.on(event, (request) => page.requests.delete(request));
  page.on('pageerror', (error) => page.errors.push(String(error)));
  page.on('console', (message) => {
    // The browser logs responses such as 404 as errors, but the UI expects and handles them.
    const isError =
      message.type() === 'error' && !message.text().startsWith('Failed to load resource');
    if (isError) page.errors.push(message.text());
  });
  return page;
}

/// Opens the UI in a newPage(), then navigates to `path` (such as #/log) if it is given. If
/// VXS_WEB_ASSETS names a directory, the UI files are loaded from there, so that they can be
/// changed without a rebuild.
export async function openPage(browser, server, { path = '', ...options } = {}) {
  const page = await newPage(browser, options);
  const assetDir = process.env.VXS_WEB_ASSETS;
  if (assetDir) {
    await page.route(new RegExp(`^${server.origin}/[^/]*$`), async (route) => {
      const name = new URL(route.request().url()).pathname.slice(1) || 'index.html';
      if (name === 'xen_tables.js') return route.continue(); // The server generates it.
      // Keep the security headers, but not the content type: the server may not have the file yet.
      const {
        'content-type': _,
        'content-length': __,
        ...headers
      } = (await route.fetch()).headers();
      await route.fulfill({ headers, path: `${assetDir}/${name}` });
    });
  }
  await page.goto(server.address);
  if (path) await page.goto(`${server.origin}/${path}`);
  return page;
}
