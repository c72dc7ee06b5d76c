// The host selector, the Hosts view and the diagnosis of a migrated VM, in a pool with real etcd.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

import { assertAccessible, openPage, startBrowser, startServer } from './support.mjs';

const file = (path) => fileURLToPath(new URL(path, import.meta.url));

test('a VM on another host can be diagnosed, also after that host has died', async (t) => {
  const pool = spawn('/usr/bin/python3', ['-B', file('pool_fixture.py')], {
    env: { ...process.env, PYTHONPATH: file('../../support') },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  t.after(() => pool.stdin.end());
  const [dir] = await once(createInterface(pool.stdout), 'line');
  const browser = await startBrowser();
  t.after(() => browser.close());
  async function open(...options) {
    const server = await startServer(['--config', `${dir}/config`, ...options], {
      XENSTORED_RUNDIR: `${dir}/run`,
      XENSTORED_PATH: `${dir}/run/socket`,
      PATH: `${process.env.VXS_BUILD_DIR}/replication:${process.env.PATH}`,
    });
    t.after(() => server.stop());
    return openPage(browser, server);
  }
  let page = await open();
  const find = (selector, hasText) => page.locator(selector, { hasText }).first();

  await find('#views a', 'Hosts').click();
  await find('.hosts .note', 'etcd member').waitFor();
  await find('tr', /host-b\s*up/).waitFor();
  await assertAccessible(page);
  await find('.hosts tr', /web1\s*host-b/)
    .locator('a')
    .click();
  await find('.finding', 'mapping shared frames').waitFor();
  await find('#copy', /The copy of host-b is .* old/).waitFor();
  await find('.command', '--host host-b why').waitFor();
  await find('.itinerary', 'migrated from host-a to host-b').waitFor();
  assert.equal(await page.locator('#host').inputValue(), 'host-b');
  assert.equal(await find('.card', 'db1').count(), 0);
  await assertAccessible(page);

  await find('.itinerary a', 'started on host-a').click();
  await find('.finding', 'migrated out').waitFor();
  assert.equal(await page.locator('#copy').count(), 0);

  pool.stdin.write('\n');
  await page.selectOption('#host', 'host-b');
  await find('#copy.warning', 'host-b has been silent').waitFor();
  for (const view of ['Tree', 'Transactions', 'Writers', 'Log'])
    await find('#views a', view).click();
  await find('.change', 'mapping shared').waitFor();
  await find('#views a', 'Hosts').click();
  await find('.hosts .note b', 'host-b').waitFor();
  await page.goto(page.url().replace(/#.*/, '#/log?host=typo'));
  await find('.placeholder', 'cannot read the history of typo').waitFor();
  assert.deepEqual(page.errors, []);
  await page.close();

  page = await open('--host', 'host-b');
  await find('.vm-problems', 'web1').waitFor();
  await page.selectOption('#host', 'host-a');
  await find('.figure', 'nodes').waitFor();
  assert.deepEqual(page.errors, []);
});
