// What the tests of the page share: a daemon, the server, and Debian's Chromium.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

const build = process.env.VXS_BUILD_DIR;
if (!build) throw new Error('VXS_BUILD_DIR is not set: run tests/web/run');
/// `run` puts it into the build directory, so that the sources stay as they are.
const { chromium } = createRequire(`${build}/tests/web/npm/`)('playwright-core');

/// How long a test waits for what is to come. The machine may have much to do, and `vxs web` lets all others go first.
export const patienceMs = Number(process.env.VXS_PAGE_PATIENCE_MS ?? 300_000);

/// A daemon with all that it has in `dir`. {environment, pid, write(path, value), settle(), stop()}
export async function startDaemon(dir) {
  const environment = { ...process.env, XENSTORED_RUNDIR: dir, XENSTORED_PATH: `${dir}/socket` };
  // With volatile connections, the page does not warn that there is no supervisor.
  const options = ['--no-fork', '--xen', 'off', '--preserve-connections', 'off', '--pid-file', `${dir}/pid`];
  const child = spawn(`${build}/daemon/vxenstored`, options, {
    env: environment,
    stdio: 'inherit',
  });
  const write = (path, value) => promisify(execFile)('xenstore-write', [path, value], { env: environment });
  for (let tries = 0; ; ++tries) {
    try {
      await write('/tool/ready', '1');
      break;
    } catch (error) {
      if (tries === 300) throw error;
      await sleep(100);
    }
  }
  return {
    environment,
    pid: child.pid,
    write,
    /// Waits until history has all that was done, because vxs waits for two seconds only.
    async settle() {
      for (const until = performance.now() + patienceMs; ; await sleep(100)) {
        // An error has the output, too.
        const { stdout } = await promisify(execFile)(`${build}/tools/vxs`, ['--json', 'status'], { env: environment })
          .catch((error) => error);
        if (JSON.parse(stdout).daemon?.history_lag_records === 0) return;
        if (performance.now() > until) throw new Error(`history does not come: ${stdout}`);
      }
    },
    async stop() {
      child.kill('SIGTERM');
      if (child.exitCode === null) await once(child, 'exit');
    },
  };
}

/// `vxs web` with these options of vxs, on a free port unless one is named. {address, origin, token, ssh, pid, stop()}
export async function startServer(options, environment = {}, port = 0) {
  const child = spawn(`${build}/tools/vxs`, [...options, '--json', 'web', '--listen', `127.0.0.1:${port}`], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, ...environment },
  });
  const [line] = await Promise.race([
    once(createInterface(child.stdout), 'line'),
    once(child, 'exit').then(() => {
      throw new Error('vxs web ended');
    }),
  ]);
  const { address, ssh } = JSON.parse(line);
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

/// A page of the browser on this server. `path`: where it goes after the first visit, such as #/log. With
/// VXS_PAGE=DIR its files come from there, so that a change of them needs no new build.
export async function openPage(browser, server, { path = '', ...options } = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 720 }, timezoneId: 'UTC', ...options });
  const page = await context.newPage();
  page.setDefaultTimeout(patienceMs);
  page.faults = [];
  page.on('pageerror', (error) => page.faults.push(String(error)));
  page.on('console', (message) => {
    // Answers such as "not found" are errors to the browser, and none to the page.
    const isFault = message.type() === 'error' && !message.text().startsWith('Failed to load resource');
    if (isFault) page.faults.push(message.text());
  });
  const pageDir = process.env.VXS_PAGE;
  if (pageDir) {
    await page.route(new RegExp(`^${server.origin}/[^/]*$`), async (route) => {
      const name = new URL(route.request().url()).pathname.slice(1) || 'index.html';
      const response = await route.fetch();
      await route.fulfill({ response, body: await readFile(`${pageDir}/${name}`) });
    });
  }
  await page.goto(server.address);
  if (path) await page.goto(`${server.origin}/${path}`);
  return page;
}
