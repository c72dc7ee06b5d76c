// Measures the latency and resource usage of the web UI, with a real daemon on a long history. Run
// it with `tests/system/web/run performance`.
//
// Elapsed times are only reported. The limits apply to counts, and to CPU time as a multiple of the
// time that Git needs to list a fixed number of commits. No limit grows with the history.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  eventually,
  openPage,
  startBrowser,
  startDaemon,
  startServer,
  timeoutMs,
} from './support.mjs';

const dir = process.env.VXS_WEB_RUNDIR; // Contains state/history.git.
const isLongRun = process.env.VXS_SIZE !== undefined;
const repeats = isLongRun ? 100 : 3;
const maxRatioToGit = 10;
const maxFirstPageRequests = 60;
let gitMs; // The CPU time in which Git lists 20,000 commits.
let daemon;
let server;
let browser;
let newestSeq; // Taken from the generated history, before any test writes.
let newestDomid;

const report = (...parts) => console.log(parts.join(' '));
/// Returns the nearest-rank quantile. `fraction` is between 0 and 1.
const quantile = (values, fraction) =>
  [...values].sort((a, b) => a - b)[Math.ceil(fraction * values.length) - 1];

const readProc = (pid, name) => readFile(`/proc/${pid}/${name}`, 'utf8').catch(() => '');
async function childrenOf(pid) {
  const threads = await readdir(`/proc/${pid}/task`).catch(() => []);
  const lists = await Promise.all(
    threads.map((thread) => readProc(pid, `task/${thread}/children`)),
  );
  return lists.join(' ').split(' ').filter(Boolean);
}
/// Returns the CPU time of a process (including exited threads) and of its reaped children, in
/// milliseconds with a resolution of 10 ms.
async function cpuTimes(pid) {
  const fields = (await readProc(pid, 'stat')).replace(/.*\) /s, '').split(' ').map(Number);
  return fields.length < 15
    ? { self: 0, children: 0 }
    : { self: 10 * (fields[11] + fields[12]), children: 10 * (fields[13] + fields[14]) };
}
/// The server runs each query in a child process.
const queryCpuMs = async () => (await cpuTimes(server.pid)).children;
const cpuMs = async (pid) => (await cpuTimes(pid)).self;
/// Returns the total CPU time of all running descendants of a process.
async function descendantCpuMs(pid) {
  const children = await childrenOf(pid);
  const times = await Promise.all(
    children.map(async (child) => (await cpuMs(child)) + (await descendantCpuMs(child))),
  );
  return times.reduce((sum, ms) => sum + ms, 0);
}
/// Returns the anonymous RSS. Mapped history files are excluded, because they belong to the page
/// cache.
async function anonRssMiB(pid) {
  return Number(/RssAnon:\s+(\d+)/.exec(await readProc(pid, 'status'))?.[1] ?? 0) / 1024;
}

/// Runs an API query. Returns the result rows, and the wall-clock and CPU time in milliseconds.
async function query(command, params = {}) {
  const cpu = await queryCpuMs();
  const start = performance.now();
  const response = await fetch(`${server.origin}/api/${command}?${new URLSearchParams(params)}`, {
    headers: { Authorization: `Bearer ${server.token}` },
  });
  const text = await response.text();
  const wall = performance.now() - start;
  const rows = text
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line));
  return { rows, wall, cpu: (await queryCpuMs()) - cpu };
}

async function measureGit() {
  const runs = 3;
  const command = '-c core.commitGraph=false rev-list --count -20000 main'.split(' ');
  const start = (await cpuTimes(process.pid)).children;
  for (let i = 0; i < runs; ++i) {
    const count = execFileSync('git', ['--git-dir', `${dir}/state/history.git`, ...command]);
    assert.equal(Number(count), 20_000);
  }
  return ((await cpuTimes(process.pid)).children - start) / runs;
}

before(async () => {
  gitMs = await measureGit();
  daemon = await startDaemon(dir);
  server = await startServer([], daemon.environment);
  const { rows } = await query('vms', { limit: 1 });
  newestDomid = rows[0].domid;
  newestSeq = (await query('log', { vm: `dom${newestDomid}`, limit: 1 })).rows[0].seq;
});
after(async () => {
  await browser?.close();
  await server?.stop();
  await daemon?.stop();
});

/// The revision and the VM for repetition `i`, spread evenly over the history.
const seq = (i) => Math.floor((newestSeq * (i + 1)) / (repeats + 1));
const vm = (i) => `dom${3 + Math.floor(((newestDomid - 3) * i) / repeats)}`;

/// The queries that the UI sends, with the parameters that it uses.
const queries = {
  'newest VMs': () => ['vms', { period: 1, limit: 40 }],
  'existing VMs': () => ['vms', { existing: 1, period: 1, limit: 40 }],
  'VMs up to a revision': (i) => ['vms', { until: seq(i), period: 1, limit: 40 }],
  'VM of a change': (i) => ['vms', { vm: 'dom1', at: seq(i), limit: 1 }],
  'VM by name': (i) => ['vms', { vm: `vm${3 + i}`, limit: 20 }],
  'VM names': () => ['vms', { names: 1, limit: 50_000 }],
  'recent failures': () => ['why', { period: 1 }],
  'activity histogram': () => ['top', { grouping: 'time', intervals: 120 }],
  'neighbouring revisions compared': (i) => ['diff', { from: seq(i) - 1, to: seq(i) }],
  'VM diagnosis': (i) => ['why', { vm: vm(i) }],
  'comparison of two starts': (i) => ['diff', { starts: 1, from: vm(i), to: vm(0) }],
  'recent changes of a VM': (i) => ['log', { vm: vm(i), limit: 15 }],
  'newest changes': () => ['log', { graph: 1, limit: 200 }],
  'changes by path': (i) => ['log', { path: `/local/domain/${3 + i}`, limit: 20 }],
  'changes by writer': (i) => ['log', { by: vm(i), limit: 200 }],
  'changes by value': (i) => ['log', { value: `xenbr${i % 5}`, limit: 10 }],
  'permission changes': () => ['log', { op: 'perms', limit: 200 }],
  'changes in a revision range': (i) => ['log', { since: seq(i) - 20, until: seq(i), limit: 8 }],
  'single change': (i) => ['show', { commit: seq(i) }],
  'nodes at a revision': (i) => ['ls', { at: seq(i), path: '/', depth: 1 }],
  'VMs at a revision': (i) => ['ls', { at: seq(i), path: '/local/domain', depth: 2 }],
  'last change of a node': () => ['blame', { at: 'now', 'no-children': 1, path: '/tool/seldom' }],
  'failed transactions': () => ['log', { failed: 1, limit: 200 }],
  overwrites: () => ['log', { overwrites: 1, limit: 200 }],
  'recent races': () => ['log', { races: 1, limit: 200 }],
  'open transactions': () => ['top', { grouping: 'transactions', limit: 50 }],
  'log with watches': (i) => ['log', { path: '/', graph: 1, until: seq(i), limit: 200 }],
  'log of a path': (i) => ['log', { path: `/local/domain/${3 + i}`, graph: 1, limit: 200 }],
  'log of two VMs': (i) => ['log', `vm=${vm(i)}&vm=${vm(0)}&graph=1&limit=400`],
  'log of two clients': (i) => ['log', `by=${vm(i)}&by=xl&graph=1&limit=400`],
  'nodes by name': () => ['log', { path: '/**/seldom', op: 'create', limit: 10 }],
  'changes around a transaction': (i) => ['log', { graph: 1, until: seq(i), limit: 400 }],
  'top writers': () => ['top', { grouping: 'clients', limit: 50 }],
  'top commands': () => ['top', { grouping: 'commands', limit: 100 }],
  'top paths': () => ['top', { grouping: 'paths', limit: 100 }],
  // The history ended some minutes ago, so the range is a sequence number: ten minutes at 50
  // changes per second.
  'top writers in ten minutes': () => [
    'top',
    { grouping: 'commands', since: Math.max(1, newestSeq - 30_000), limit: 100 },
  ],
  'other hosts': () => ['pool'],
};

test('each query costs at most ten times as much as Git', async () => {
  let slowest = 0;
  for (const [name, makeQuery] of Object.entries(queries)) {
    const results = [];
    for (let i = 0; i < repeats; ++i) {
      const result = await query(...makeQuery(i));
      const error = result.rows.at(-1)?.error;
      assert.ok(
        name === 'other hosts' ||
          error === undefined ||
          (['overwrites', 'recent races', 'existing VMs'].includes(name) &&
            error.startsWith('no ')),
        `${name}: ${error}`,
      );
      results.push(result);
      // Other processes can only add to the time, so the best run counts.
      let best = result.cpu;
      for (let run = 1; run < 3 && best > maxRatioToGit * gitMs; ++run)
        best = Math.min(best, (await query(...makeQuery(i))).cpu);
      assert.ok(best <= maxRatioToGit * gitMs, `${name}: ${best} ms, Git ${gitMs.toFixed()} ms`);
      slowest = Math.max(slowest, best);
    }
    const cpu = results.map((result) => result.cpu);
    const wall = results.map((result) => result.wall);
    const mean = cpu.reduce((sum, value) => sum + value) / repeats;
    report(
      `${name}: CPU mean ${mean.toFixed(1)} ms, p99 ${quantile(cpu, 0.99)} ms;`,
      `wall median ${quantile(wall, 0.5).toFixed()} ms, p99 ${quantile(wall, 0.99).toFixed()} ms`,
    );
  }
  report(`slowest query: CPU ${slowest} ms, ${(slowest / gitMs).toFixed(2)} of Git's`);
});

/// Runs in the page before the UI's scripts and records when the first VM is rendered.
function recordFirstRender() {
  const check = (_, observer) => {
    if (!document.querySelector('.lane.vm')) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => (globalThis.firstRender = performance.now())));
  };
  new MutationObserver(check).observe(document, { childList: true, subtree: true });
}

test('the first VM is rendered after a bounded number of requests', async () => {
  // Started only now, because its start-up would compete with the queries for CPU.
  browser = await startBrowser();
  const times = [];
  const cpuCosts = [];
  for (let i = 0; i < (isLongRun ? 20 : 2); ++i) {
    const context = await browser.newContext();
    const page = await context.newPage();
    page.setDefaultTimeout(timeoutMs);
    await page.goto(`${server.origin}/icon.svg`); // Start the renderer process before measuring.
    await page.addInitScript(recordFirstRender);
    // The descendants include the browser, the server and the server's query processes.
    const before = (await descendantCpuMs(process.pid)) + (await queryCpuMs());
    await page.goto(server.address);
    const renderTime = await page.waitForFunction(() => globalThis.firstRender, null, {
      polling: 100,
    });
    cpuCosts.push((await descendantCpuMs(process.pid)) + (await queryCpuMs()) - before);
    times.push(await renderTime.jsonValue());
    // Each address counts once, because a slow machine has time for refreshes.
    const sizes = await page.evaluate(() => [
      ...new Map(
        performance
          .getEntriesByType('resource')
          .map((entry) => [entry.name, entry.decodedBodySize]),
      ).values(),
    ]);
    const kib = sizes.reduce((sum, size) => sum + size) / 1024;
    const summary = `first page: ${sizes.length} requests, ${kib.toFixed()} KiB`;
    if (i === 0) report(summary);
    assert.ok(sizes.length <= maxFirstPageRequests, summary);
    await context.close();
  }
  report(
    `first render: browser and server CPU ${quantile(cpuCosts, 0.5).toFixed()} ms;`,
    `wall median ${quantile(times, 0.5).toFixed()} ms, min ${Math.min(...times).toFixed()} ms`,
  );
});

test('the search box suggests the oldest VMs too', async () => {
  const page = await openPage(browser, server);
  await page.fill('#search', 'EARL'); // The second VM, which stopped at once.
  await page.getByRole('option', { name: 'early' }).click();
  await page.locator('aside h2', { hasText: 'early (dom2)' }).waitFor();
  await page.context().close();
});

test('a change is displayed without a reload', async () => {
  const page = await openPage(browser, server, { path: '#/log' });
  await page.locator('.state.live').waitFor();
  const times = [];
  for (let i = 0; i < (isLongRun ? 20 : 5); ++i) {
    // Delay: each change must reach an idle page.
    await sleep(1500);
    const start = performance.now();
    await daemon.write('/tool/now', `text${i}`);
    // A locator would poll only twice per second.
    await page.waitForFunction(
      (text) => document.querySelector('.change')?.textContent.includes(text),
      `text${i}`,
      { polling: 20 },
    );
    times.push(performance.now() - start);
  }
  await page.context().close();
  report(
    `write to display: median ${quantile(times, 0.5).toFixed()} ms, ` +
      `max ${Math.max(...times).toFixed()} ms`,
  );
});

test('an idle page uses almost no CPU, and the server uses little memory', async () => {
  const seconds = isLongRun ? 60 : 5;
  const measureCpu = async (pids) => {
    const sum = async () =>
      (await Promise.all(pids.map(cpuMs))).reduce((total, ms) => total + ms, 0);
    const before = await sum();
    // Delay: the measurement window.
    await sleep(seconds * 1000);
    return (await sum()) - before;
  };
  const baseline = await measureCpu([daemon.pid]);
  const page = await openPage(browser, server);
  let lastQuery = performance.now();
  for (const event of ['request', 'requestfinished']) {
    page.on(event, (request) => {
      if (!request.url().includes('/api/status')) lastQuery = performance.now();
    });
  }
  let maxAnonRss = 0;
  await page.locator('.state.live').waitFor();
  for (let i = 0; i < 40; ++i) {
    const pids = [server.pid, ...(await childrenOf(server.pid))];
    maxAnonRss = Math.max(
      maxAnonRss,
      (await Promise.all(pids.map(anonRssMiB))).reduce((sum, value) => sum + value, 0),
    );
    // Delay: the sampling interval.
    await sleep(50);
  }
  let readers;
  await eventually(
    'only the process that follows the log to remain',
    // After slow first queries, the page pauses for up to five seconds before it repeats them.
    async () =>
      performance.now() - lastQuery > 6000 && (readers = await childrenOf(server.pid)).length === 1,
  );
  const queryCpuBefore = await queryCpuMs();
  const requestedPaths = [];
  page.on('request', (request) => requestedPaths.push(new URL(request.url()).pathname));
  const cost =
    (await measureCpu([daemon.pid, server.pid, ...readers])) +
    (await queryCpuMs()) -
    queryCpuBefore;
  assert.deepEqual(
    requestedPaths.filter((path) => path !== '/api/status'),
    [],
  );
  const peak = Number(/VmHWM:\s+(\d+)/.exec(await readProc(server.pid, 'status'))[1]) / 1024;
  await page.context().close();
  report(
    `idle for ${seconds} s: CPU ${baseline.toFixed(1)} ms for the daemon, ` +
      `${cost.toFixed(1)} ms in total with an open page`,
  );
  report(
    `memory: server peak ${peak.toFixed(1)} MiB; ` +
      `anonymous RSS with queries during page load ${maxAnonRss.toFixed(1)} MiB`,
  );
  assert.ok(cost - baseline <= 4 * gitMs, `idle: ${cost} ms, Git ${gitMs.toFixed()} ms`);
  assert.ok(peak < 50);
});

test('a phone shows each outage and its end within ten seconds, above an open panel', async () => {
  const page = await openPage(browser, server, {
    path: `#/timeline?vm=dom${newestDomid}`,
    viewport: { width: 390, height: 800 },
  });
  await page.locator('.vm-panel .finding').first().waitFor();
  /// Allows for a loaded machine, but not for the poll that runs once a minute.
  async function expectState(name, selector, action) {
    await action();
    const start = performance.now();
    await page.locator(selector).click(); // A click needs an element that nothing covers.
    const seconds = (performance.now() - start) / 1000;
    report(`${name}: shown after ${seconds.toFixed(1)} s`);
    assert.ok(seconds < (isLongRun ? 10 : 30), name);
  }
  await page.locator('.state.live').waitFor();
  const { pid } = (await query('status')).rows[0].daemon;
  const signal = (target, name) => () => process.kill(target, name);
  try {
    await expectState('hung daemon', '.state.critical', signal(pid, 'SIGSTOP'));
    await expectState('resumed daemon', '.state.live', signal(pid, 'SIGCONT'));
    await expectState('hung server', '.state.disconnected', signal(server.pid, 'SIGSTOP'));
    await expectState('resumed server', '.state.live', signal(server.pid, 'SIGCONT'));
  } finally {
    for (const target of [pid, server.pid]) process.kill(target, 'SIGCONT');
  }
  await expectState('stopped daemon', '.state.critical', () => daemon.stop());
  await page.locator('#limits .warning', { hasText: 'no daemon is recording' }).waitFor();
  await expectState('started daemon', '.state.live', async () => (daemon = await startDaemon(dir)));
  // The generated history has no clean shutdown, so the warning about its VM's end remains.
  const hasNotText = 'may have ended before the reboot';
  await page.locator('#limits .warning', { hasNotText }).waitFor({ state: 'detached' });
  await page.context().close();
});
