// Shared helpers for the web UI tests. They start the daemon, the web server and Debian's Chromium.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const build = process.env.VXS_BUILD_DIR;
if (!build) throw new Error('VXS_BUILD_DIR is not set: run tests/system/web/run');
// `run` installs playwright-core in the build directory to keep the source tree clean.
const { chromium } = createRequire(`${build}/tests/system/web/npm/`)('playwright-core');

/// Default timeout. It is long because the machine may be loaded and `vxs web` runs at low priority.
export const timeoutMs = Number(process.env.VXS_WEB_TIMEOUT_MS ?? 300_000);

/// Polls the asynchronous `condition` until it is true. Throws after `timeoutMs`.
export async function eventually(description, condition) {
  for (const deadline = performance.now() + timeoutMs; !(await condition()); ) {
    if (performance.now() > deadline) throw new Error(`timed out waiting for ${description}`);
    // Delay: the polling interval.
    await sleep(100);
  }
}

/// Waits until the page has handled earlier scrolling and drawn the result.
export async function waitForFrames(page) {
  for (let i = 0; i < 3; ++i) await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(resolve)));
}

/// Runs `vxs --json` and returns the objects that it prints, whatever its exit status.
export async function vxs(args, environment = process.env) {
  // If vxs exits with a non-zero status, the error object contains its output.
  const { stdout } = await promisify(execFile)(`${build}/tools/vxs`, ['--json', ...args], { env: environment, maxBuffer: 1 << 26 }).catch((error) => error);
  return stdout.split('\n').filter(Boolean).map((line) => JSON.parse(line));
}

/// Creates a history at `repository` from a file in tests/recordings: a recorded history, or the
/// dump or log of another daemon.
export async function loadRecording(name, repository) {
  const script = name.endsWith('.fast-export')
    ? 'GIT_DEFAULT_REF_FORMAT=files git init --quiet --bare --object-format=sha1 ' +
      '--initial-branch=main "$2" && xzcat "$1" | git --git-dir "$2" fast-import --quiet'
    : 'xzcat "$1" | "$0" ingest - --output "$2"';
  const file = fileURLToPath(new URL(`../../recordings/${name}.xz`, import.meta.url));
  await promisify(execFile)('bash', ['-o', 'pipefail', '-c', script, `${build}/tools/vxs`, file, repository]);
}

/// Starts a daemon that keeps all its files in `dir`.
/// Returns {environment, pid, write(path, value), waitForHistory(), stop()}.
export async function startDaemon(dir) {
  const environment = { ...process.env, XENSTORED_RUNDIR: dir, XENSTORED_PATH: `${dir}/socket` };
  const options = ['--no-fork', '--xen', 'off', '--pid-file', `${dir}/pid`];
  const child = spawn(`${build}/daemon/vxenstored`, options, {
    env: environment,
    stdio: 'inherit',
  });
  const write = (path, value) => promisify(execFile)('xenstore-write', [path, value], { env: environment });
  await eventually('the daemon', () => write('/tool/ready', '1').then(() => true, () => false));
  return {
    environment,
    pid: child.pid,
    write,
    /// Waits until the history has caught up. vxs itself waits for only two seconds.
    async waitForHistory() {
      await eventually('the history', async () => (await vxs(['status'], environment))[0].daemon?.history_lag_records === 0);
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
  const child = spawn(`${build}/tools/vxs`, [...options, '--json', 'web', '--listen', `127.0.0.1:${port}`], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, ...environment },
  });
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

/// Opens the UI in a new browser context, then navigates to `path` (such as #/log) if it is given.
/// Exceptions and console errors are collected in `page.errors`. If VXS_WEB_ASSETS names a directory,
/// the UI files are loaded from there, so that they can be changed without a rebuild.
export async function openPage(browser, server, { path = '', ...options } = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 720 }, timezoneId: 'UTC', ...options });
  const page = await context.newPage();
  page.setDefaultTimeout(timeoutMs);
  page.errors = [];
  page.on('pageerror', (error) => page.errors.push(String(error)));
  page.on('console', (message) => {
    // The browser logs responses such as 404 as errors, but the UI expects and handles them.
    const isError = message.type() === 'error' && !message.text().startsWith('Failed to load resource');
    if (isError) page.errors.push(message.text());
  });
  const assetDir = process.env.VXS_WEB_ASSETS;
  if (assetDir) {
    await page.route(new RegExp(`^${server.origin}/[^/]*$`), async (route) => {
      const name = new URL(route.request().url()).pathname.slice(1) || 'index.html';
      // Keep the security headers, but not the content type: the server may not have the file yet.
      const { 'content-type': _, 'content-length': __, ...headers } = (await route.fetch()).headers();
      await route.fulfill({ headers, path: `${assetDir}/${name}` });
    });
  }
  await page.goto(server.address);
  if (path) await page.goto(`${server.origin}/${path}`);
  return page;
}
