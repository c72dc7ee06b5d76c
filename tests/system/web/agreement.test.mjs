// Visits random views, and compares each with the output of the command that it offers. The command
// runs in a shell whose time zone is not the browser's. VXS_SIZE is the number of views for each
// history, and VXS_SEED selects them.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { after, before, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { checks, readPart } from './agreement/checks.mjs';
import { makePicker, makeRouteGenerator } from './agreement/routes.mjs';
import { loadRecording, openPage, settle, startBrowser, startServer, vxs } from './support.mjs';

const seed = Number(process.env.VXS_SEED ?? 1);
const viewCount = Number(process.env.VXS_SIZE ?? 40);
const hostZone = 'America/Los_Angeles';
const browserZones = ['Asia/Tokyo', 'Asia/Kathmandu', 'Europe/Berlin', 'Pacific/Auckland'];
const file = (path) => fileURLToPath(new URL(path, import.meta.url));

let browser;
before(async () => (browser = await startBrowser()));
after(() => browser?.close());

/// Runs a copied command. Returns {name, rows, messages, status}, where `messages` are its limits
/// and its error.
async function runCopied(command, env) {
  const [, name] = / (log|show|diff|ls|blame|vms|why|top|restore|watches)\b/.exec(command);
  if (!(name in checks)) return null;
  // Only the text of a VM's log has its failed transactions without its watches.
  const isText = name === 'log' && !command.includes('--graph');
  const script = `vxs() { "$VXS_BUILD_DIR/tools/vxs" ${isText ? '' : '--json'} "$@"; }; ${command}`;
  const { stdout, stderr, code } = await promisify(execFile)('bash', ['-c', script], {
    env,
    maxBuffer: 1 << 28,
  }).catch((error) => error);
  const objects = stdout
    .split('\n')
    .filter(Boolean)
    .map((line) => (isText ? { seq: parseInt(line, 10) || null } : JSON.parse(line)));
  const isLimit = (row) =>
    /^(ambiguous_time|expired|missing|unknown|omitted|\w+_note)/.test(row.schema);
  const printed = [...stderr.matchAll(/^vxs: (?:note: |warning: )?(.*)/gm)].map(
    (match) => match[1],
  );
  return {
    name,
    rows: objects.filter((row) => !isLimit(row)),
    messages: isText ? [] : [...printed, ...objects.filter(isLimit).map((row) => row.message)],
    status: code ?? 0,
  };
}

/// A typed route may be invalid, but then vxs must say so too.
async function checkPage(page, environment, isTyped, tally) {
  await settle(page);
  const pageText = (await page.locator('body').textContent()).toLowerCase();
  const explained = [];
  for (const code of await page.locator('main .command code:visible').all()) {
    const shown = await code.evaluate(readPart);
    const result = await runCopied(shown.command, environment);
    if (!result) continue;
    const { name, rows, messages, status } = result;
    try {
      assert.ok([0, 1, 4, 5].includes(status) || (isTyped && status === 2), `status ${status}`);
      checks[name](shown, rows);
      // The limits of a list depend on its length.
      const isWhole = !shown.hasMore && !shown.hasNewer;
      for (const message of isWhole ? messages : [])
        assert.ok(pageText.includes(message.toLowerCase()), `the page lacks "${message}"`);
      if (status === 5)
        assert.ok(
          await page.locator('.limit.warning, .placeholder.unknown, .finding.unknown').count(),
        );
      if (status === 2) explained.push(name);
      tally.add(`${name}${rows.length === 0 ? ' without rows' : ''}`);
      if (status === 5) tally.add('unknown');
    } catch (error) {
      throw new Error(`${shown.command}\n${error.message}`, { cause: error });
    }
  }
  if (explained.length === 0)
    assert.deepEqual(await page.locator('.placeholder.error').allInnerTexts(), []);
  if (!isTyped) assert.doesNotMatch(pageText, /cannot find (vm|dom)/);
  assert.deepEqual(page.errors, []);
}

/// Returns the kinds of result that were compared.
async function visitViews(t, { options, environment, usesAges }) {
  const pick = makePicker(seed + usesAges);
  const zone = pick(browserZones);
  const env = { ...process.env, ...environment, TZ: hostZone };
  const changes = (await vxs([...options, 'log'], env)).filter((row) => row.commit);
  const vms = (await vxs([...options, 'vms'], env)).filter((row) => row.domid);
  const nextRoute = makeRouteGenerator({ pick, changes, vms, zone, usesAges });
  const server = await startServer(options, env);
  t.after(() => server.stop());
  const page = await openPage(browser, server, { timezoneId: zone });
  t.after(() => page.context().close());
  await page.locator('main .command').first().waitFor();
  const tally = new Set();
  for (let i = 0; i < viewCount; ++i) {
    const links = await page
      .locator('main a[href^="#/"]:visible')
      .evaluateAll((all) => all.map((link) => [link.parentNode.className, link.hash]));
    // Most links are rows, so choose the kind first. A typed VM may not exist at the revision.
    const kind = pick([...new Set(links.map(([name]) => name))]);
    const isLost = await page.locator('.placeholder:is(.error, .unknown)').count();
    const isTyped = links.length === 0 || isLost > 0 || pick([true, false]);
    const route = isTyped ? nextRoute() : pick(links.filter(([name]) => name === kind))[1];
    const previous = page.url();
    await page.goto(`${server.origin}/${route}`);
    await checkPage(page, env, isTyped, tally).catch((error) => {
      const context = `VXS_SEED=${seed}, view ${i}, ${zone}: ${route} after ${previous}`;
      throw new Error(`${context}\n${error.message}`, { cause: error });
    });
  }
  t.diagnostic(`compared: ${[...tally].sort().join(', ')}`);
  assert.ok(Object.keys(checks).filter((name) => tally.has(name)).length >= 6);
  return changes;
}

test('the views of a saved history agree with their commands', async (t) => {
  const dir = await mkdtemp('/tmp/vxs-web-');
  t.after(() => rm(dir, { recursive: true, force: true }));
  const name = ['basic', 'sample', 'races', 'refusals', 'life-cycle', 'host-reboot'][seed % 6];
  await loadRecording(`vxenstored/${name}.fast-export`, `${dir}/history.git`);
  await visitViews(t, { options: ['-R', `${dir}/history.git`], usesAges: true });
});

test('the views of a live history with squashed commits and a gap agree too', async (t) => {
  const host = spawn('/usr/bin/python3', ['-B', file('life_fixture.py'), seed], {
    env: { ...process.env, PYTHONPATH: file('../../support') },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  t.after(() => host.stdin.end());
  const [line] = await once(createInterface(host.stdout), 'line');
  const changes = await visitViews(t, { ...JSON.parse(line), usesAges: false });
  assert.ok(changes.some((row) => row.squashed) && changes.some((row) => row.op === 'gap'));
});
