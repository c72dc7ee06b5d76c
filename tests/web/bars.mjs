// How fast the page is, and what it costs, on a long history that a real daemon goes on with: `run bars`.
// The long form needs an idle machine, and judges what a user waits. The short form judges CPU time, because
// other tests run beside it.
import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { openPage, patienceMs, startBrowser, startDaemon, startServer } from './support.mjs';

const dir = process.env.BARS_DIR; // with state/history.git
const isLong = process.env.VXS_THRESHOLDS !== undefined;
const repeats = isLong ? 100 : 3;
let daemon;
let server;
let browser;
let newest; // Seq of what the history had at first
let newestVm;

/// Limits of time are those of an idle machine. The short form only sees that nothing takes ten times as much.
const within = (value, bar, what) => assert.ok(value < bar * (isLong ? 1 : 10), `${what}: ${value} of ${bar}`);
const tell = (...words) => console.log(words.join(' '));
/// The smallest value that so many of them do not exceed.
const quantile = (values, part) => [...values].sort((a, b) => a - b)[Math.ceil(part * values.length) - 1];

const readProc = (pid, name) => readFile(`/proc/${pid}/${name}`, 'utf8').catch(() => '');
async function childrenOf(pid) {
  const threads = await readdir(`/proc/${pid}/task`).catch(() => []);
  const lists = await Promise.all(threads.map((thread) => readProc(pid, `task/${thread}/children`)));
  return lists.join(' ').split(' ').filter(Boolean);
}
/// CPU ms, in steps of 10: of a process with all the threads that it had, and of its children that have ended.
async function cpuOf(pid) {
  const fields = (await readProc(pid, 'stat')).replace(/.*\) /s, '').split(' ').map(Number);
  return fields.length < 15 ? { own: 0, ended: 0 } : { own: 10 * (fields[11] + fields[12]), ended: 10 * (fields[13] + fields[14]) };
}
const answersMs = async () => (await cpuOf(server.pid)).ended;
const cpuMs = async (pid) => (await cpuOf(pid)).own;
/// The same of all processes below one.
async function familyMs(pid) {
  const children = await childrenOf(pid);
  const each = await Promise.all(children.map(async (child) => (await cpuMs(child)) + (await familyMs(child))));
  return each.reduce((sum, ms) => sum + ms, 0);
}
/// MiB that only this process has: what it maps of the history belongs to the kernel's cache.
async function ownMiB(pid) {
  return Number(/RssAnon:\s+(\d+)/.exec(await readProc(pid, 'status'))?.[1] ?? 0) / 1024;
}

/// The rows of an answer; {wall, cpu} in ms as well.
async function ask(command, fields = {}) {
  const cpu = await answersMs();
  const begin = performance.now();
  const response = await fetch(`${server.origin}/api/${command}?${new URLSearchParams(fields)}`, {
    headers: { Authorization: `Bearer ${server.token}` },
  });
  const text = await response.text();
  const wall = performance.now() - begin;
  const rows = text.split('\n').filter(Boolean).map((line) => JSON.parse(line));
  return { rows, wall, cpu: (await answersMs()) - cpu };
}

before(async () => {
  daemon = await startDaemon(dir);
  server = await startServer([], daemon.environment);
  const { rows } = await ask('vms', { limit: 1 });
  newestVm = rows[0].domid;
  newest = (await ask('log', { vm: `dom${newestVm}`, limit: 1 })).rows[0].seq;
});
after(async () => {
  await browser?.close();
  await server?.stop();
  await daemon?.stop();
});

/// As many moments and VMs from all of the history as there are repeats.
const seq = (i) => Math.floor((newest * (i + 1)) / (repeats + 1));
const vm = (i) => `dom${3 + Math.floor(((newestVm - 3) * i) / repeats)}`;

/// Whatever the page asks, as its files do.
const questions = {
  'the newest VMs': () => ['vms', { limit: 40 }],
  'a VM of any time': (i) => ['vms', { vm: `vm${3 + i}`, limit: 20 }],
  'why a VM failed': (i) => ['why', { vm: vm(i) }],
  'how two starts differ': (i) => ['diff', { starts: 1, from: vm(i), to: vm(0) }],
  'what happened last to a VM': (i) => ['log', { vm: vm(i), limit: 15 }],
  'the newest changes': () => ['log', { limit: 200 }],
  'changes of a path': (i) => ['log', { path: `/local/domain/${3 + i}`, limit: 20 }],
  'changes by a VM': (i) => ['log', { by: vm(i), limit: 200 }],
  'changes to a value': (i) => ['log', { value: `xenbr${i % 5}`, limit: 10 }],
  'changes of permissions': () => ['log', { op: 'perms', limit: 200 }],
  'changes until a moment': (i) => ['log', { since: seq(i) - 20, until: seq(i), limit: 8 }],
  'one change': (i) => ['show', { commit: seq(i) }],
  'nodes at a moment': (i) => ['at', { moment: seq(i), action: 'ls', path: '/', depth: 1 }],
  'VMs at a moment': (i) => ['at', { moment: seq(i), action: 'ls', path: '/local/domain', depth: 2 }],
  'a node now': () => ['at', { moment: 'now', action: 'read', path: '/tool/seldom' }],
  'transactions that failed': () => ['conflicts'],
  'who writes most': () => ['top', { limit: 50 }],
  'what is written most': () => ['top', { by: 'path', limit: 100 }],
  // By Seq, because the history ended some minutes ago. It has 50 changes a second.
  'who wrote most in ten minutes': () => ['top', { since: Math.max(1, newest - 30_000), limit: 100 }],
  'other hosts': () => ['fleet'],
};

test('each question is answered in a tenth of a second', async () => {
  let bar = 0;
  for (const [name, question] of Object.entries(questions)) {
    const answers = [];
    for (let i = 0; i < repeats; ++i) {
      const answer = await ask(...question(i));
      const error = answer.rows.at(-1)?.error;
      assert.ok(name === 'other hosts' || error === undefined, `${name}: ${error}`);
      answers.push(answer);
    }
    const cpu = answers.map((each) => each.cpu);
    const wall = answers.map((each) => each.wall);
    const mean = cpu.reduce((sum, each) => sum + each) / repeats;
    tell(`${name}: CPU ${mean.toFixed(1)} ms, 99 of 100 within ${quantile(cpu, 0.99)};`,
      `wall ${quantile(wall, 0.5).toFixed()}, 99 of 100 within ${quantile(wall, 0.99).toFixed()}`);
    bar = Math.max(bar, quantile(isLong ? wall : cpu, 0.99));
  }
  within(bar, 100, 'ms of the dearest');
});

/// Runs in the page before its own files: tells when the first VM is drawn.
function noteFirstPicture() {
  const look = (_, observer) => {
    if (!document.querySelector('.lane.vm')) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => (globalThis.firstPicture = performance.now())));
  };
  new MutationObserver(look).observe(document, { childList: true, subtree: true });
}

test('the first picture is there in half a second', async () => {
  browser = await startBrowser(); // not earlier, because its start takes both processors from the questions
  const times = [];
  const costs = [];
  for (let i = 0; i < (isLong ? 20 : 2); ++i) {
    const context = await browser.newContext();
    const page = await context.newPage();
    page.setDefaultTimeout(patienceMs);
    await page.goto(`${server.origin}/icon.svg`); // starts the browser's process for it
    await page.addInitScript(noteFirstPicture);
    // This process has the browser below it, and the server with its answers.
    const before = (await familyMs(process.pid)) + (await answersMs());
    await page.goto(server.address);
    const picture = await page.waitForFunction(() => globalThis.firstPicture, null, { polling: 100 });
    costs.push((await familyMs(process.pid)) + (await answersMs()) - before);
    times.push(await picture.jsonValue());
    await context.close();
  }
  tell(`first picture: CPU of browser and server ${quantile(costs, 0.5).toFixed()} ms;`,
    `wall ${quantile(times, 0.5).toFixed()}, the fastest ${Math.min(...times).toFixed()}`);
  within(quantile(isLong ? times : costs, 0.5), 500, 'ms until the first picture');
});

test('a change is on the screen within a second', async () => {
  const page = await openPage(browser, server, { path: '#/log' });
  await page.locator('.state.live').waitFor();
  const times = [];
  for (let i = 0; i < (isLong ? 20 : 5); ++i) {
    await sleep(1500);
    const begin = performance.now();
    await daemon.write('/tool/now', `text${i}`);
    // A locator would look only twice a second.
    await page.waitForFunction((text) => document.querySelector('.change')?.textContent.includes(text), `text${i}`, { polling: 20 });
    times.push(performance.now() - begin);
  }
  await page.context().close();
  tell(`change to screen: ${quantile(times, 0.5).toFixed()} ms, at most ${Math.max(...times).toFixed()}`);
  if (isLong) assert.ok(Math.max(...times) < 1000);
});

test('the files of the page are small', async () => {
  const page = await openPage(browser, server, { path: '#/log' }); // the start page is drawn before it has all files
  await page.locator('.change').first().waitFor();
  const urls = await page.evaluate(() => performance.getEntriesByType('resource').map((each) => each.name));
  await page.context().close();
  const files = [`${server.origin}/`, ...new Set(urls.filter((url) => !url.includes('/api/')))];
  let bytes = 0;
  for (const url of files) bytes += gzipSync(Buffer.from(await (await fetch(url)).arrayBuffer())).length;
  tell(`${files.length} files, ${(bytes / 1024).toFixed(1)} KiB compressed`);
  assert.ok(files.length > 10);
  assert.ok(bytes < 60_000);
});

test('an idle page costs nothing, and the server little memory', async () => {
  const seconds = isLong ? 60 : 5;
  const costOf = async (pids) => {
    const sum = async () => (await Promise.all(pids.map(cpuMs))).reduce((all, each) => all + each, 0);
    const before = await sum();
    await sleep(seconds * 1000);
    return (await sum()) - before;
  };
  const without = await costOf([daemon.pid]);
  const page = await openPage(browser, server);
  let most = 0;
  await page.locator('.state.live').waitFor();
  for (let i = 0; i < 40; ++i) {
    const all = [server.pid, ...(await childrenOf(server.pid))];
    most = Math.max(most, (await Promise.all(all.map(ownMiB))).reduce((sum, each) => sum + each, 0));
    await sleep(50);
  }
  let readers;
  for (let tries = 0; (readers = await childrenOf(server.pid)).length !== 1 && tries < 600; ++tries) await sleep(100);
  assert.equal(readers.length, 1, 'what waits for the next change');
  const answers = await answersMs();
  const asked = [];
  page.on('request', (request) => asked.push(new URL(request.url()).pathname));
  const cost = (await costOf([daemon.pid, server.pid, ...readers])) + (await answersMs()) - answers;
  assert.deepEqual(asked.filter((path) => path !== '/api/status'), []);
  const peak = Number(/VmHWM:\s+(\d+)/.exec(await readProc(server.pid, 'status'))[1]) / 1024;
  await page.context().close();
  tell(`idle for ${seconds} s: the daemon alone ${without.toFixed(1)} ms of CPU; with an open page all ${cost.toFixed(1)} ms`);
  tell(`memory: the server ${peak.toFixed(1)} MiB; with its answers, while a page opens, ${most.toFixed(1)} MiB of their own`);
  // A thousandth of the time; of a few seconds it is less than can be told.
  if (isLong) assert.ok(cost - without <= seconds, `an idle page takes ${cost - without} ms of ${seconds} s`);
  assert.ok(peak < 50);
});
