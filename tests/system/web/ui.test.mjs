// Performs typical troubleshooting tasks in the web UI, with the mouse and with the keyboard, and
// checks navigation and layout. tests/integration/scenario/investigation_test.cc covers the same
// tasks on the command line.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { openPage, startBrowser, startServer, vxs, waitForFrames } from './support.mjs';

let server;
let browser;
let page;
before(async () => {
  server = await startServer(['--repository', process.env.VXS_WEB_REPOSITORY]);
  browser = await startBrowser();
  page = await openPage(browser, server, { permissions: ['clipboard-read', 'clipboard-write'] });
});
after(async () => {
  await browser?.close();
  assert.equal(await server?.stop(), 0);
});

/// Navigates to `path`, runs `steps` and asserts that the page logged no errors.
async function onPage(path, steps) {
  await page.goto(`${server.origin}/${path || '#/'}`);
  await steps();
  assert.deepEqual(page.errors, []);
}
/// Scrolls to a VM's timeline lane and returns it. Only lanes near the viewport are in the DOM.
async function findLane(vm) {
  const lane = page.locator('.lane.vm', { hasText: vm }).first();
  await page.locator('.lane.vm').first().waitFor();
  // The counts in the toolbar end in "+" until all lanes have loaded.
  await page.locator('.toolbar small', { hasText: '+' }).first().waitFor({ state: 'detached' });
  for (let top = 0; (await lane.count()) === 0 && top < 10_000; top += 400) {
    await page.locator('.view').evaluate((view, to) => view.scrollTo(0, to), top);
    await waitForFrames(page);
  }
  return lane;
}
/// Waits for an element that contains `text` and returns its full text.
async function waitForText(selector, text) {
  const found = page.locator(selector).filter({ hasText: text }).first();
  await found.waitFor();
  return found.innerText();
}

/// Returns the fields of the page's URL.
const urlFields = () =>
  Object.fromEntries(new URLSearchParams(new URL(page.url()).hash.split('?')[1]));
/// Runs vxs on the history that the page shows, and returns its objects. The scenario's clock is
/// ahead, so vxs reports a time as ambiguous while the real clock passes it.
const query = async (...args) =>
  (await vxs(['--repository', process.env.VXS_WEB_REPOSITORY, ...args])).filter(
    (row) => row.schema !== 'ambiguous_time/v1',
  );
/// Returns the newest change that matches the options of `vxs log`.
const newestChange = async (...args) => (await query('log', '-n1', ...args))[0];
/// Drags the mouse across an element, between two fractions of its width.
async function drag(element, from, to) {
  const { x, y, width } = await element.boundingBox();
  await page.mouse.move(x + from * width, y + 20);
  await page.mouse.down();
  await page.mouse.move(x + to * width, y + 20, { steps: 4 });
  await page.mouse.up();
}

/// Moves the focus to `element` using only Tab and Shift+Tab.
async function tabTo(element) {
  const nextKey = ([target]) => {
    if (!target) return 'Tab'; // The lane is far below the focus and not in the DOM yet.
    if (target === document.activeElement) return null;
    return target.compareDocumentPosition(document.activeElement) & Node.DOCUMENT_POSITION_FOLLOWING
      ? 'Shift+Tab'
      : 'Tab';
  };
  await element.waitFor();
  for (let presses = 0, key; (key = await element.evaluateAll(nextKey)); ++presses) {
    assert.ok(presses < 300, `cannot reach ${element} with the keyboard`);
    await page.keyboard.press(key);
  }
}
const inputMethods = {
  clicks: {
    open: (element) => element.click(),
    type: (field, text) => field.fill(text),
    choose: (list, option) => list.selectOption(option),
  },
  keys: {
    open: (element) => tabTo(element).then(() => page.keyboard.press('Enter')),
    type: (field, text) => tabTo(field).then(() => page.keyboard.type(text)),
    choose: (list, option) => tabTo(list).then(() => page.keyboard.press(option[0])),
  },
};
/// Registers one test per input method. Each test starts on a freshly loaded page.
function testTask(name, path, steps) {
  for (const [method, input] of Object.entries(inputMethods)) {
    test(`${name}, by ${method}`, async () => {
      await page.goto(`${server.origin}/icon.svg`);
      await onPage(path, () => steps(input));
    });
  }
}

testTask('shows the cause of a failed start', '', async (input) => {
  await input.open(await findLane('bridge1'));
  await waitForText('.finding.failed h3', 'vmnet7');
  await waitForText('.waterfall .span.hotplug_script.failed .message', 'vmnet7');
  await waitForText('.finding .steps', 'vif-bridge');
});

testTask('shows an unresponsive frontend in the timeline', '', async () => {
  await waitForText('.lane.device', 'never responded');
});

testTask('shows a failure caused by a reused domid', '#/timeline?show=failed', async (input) => {
  await input.open(await findLane('reused1'));
  await waitForText('.finding.failed h3', 'earlier dom');
});

testTask('shows the time and duration of each device step', '', async (input) => {
  await findLane('web1');
  await input.open(
    page.locator('.instance:has-text("web1")').locator('.lane.device:has-text("vif0")'),
  );
  const steps = await waitForText('aside .device[open] .steps', 'frontend Connected');
  assert.match(steps, /\d\d:\d\d:\d\d\.\d{3}\s+\+[\d.]+ m?s\s+frontend Connected/);
});

testTask('the waterfall compares a slow start with the median', '', async (input) => {
  await input.open(await findLane('slow1'));
  await waitForText('.span.guest .duration.slow', '▲');
  const [
    {
      operations: [start],
    },
  ] = await query('why', 'slow1');
  const boot = start.spans.find((span) => span.component === 'guest');
  const [bar, median] = await Promise.all(
    ['.bar', '.median'].map((selector) =>
      page.locator(`.span.guest ${selector}`).first().boundingBox(),
    ),
  );
  assert.ok(Math.abs(median.x - bar.x) < 1);
  assert.ok(
    Math.abs(median.width - Math.max(2, (bar.width * boot.median_us) / boot.duration_us)) < 1,
  );
  await input.open(page.locator('.span.guest').first());
  await waitForText('.commit-panel h2', `#${boot.seq}`);
});

testTask('compares a failed start with a successful start', '', async (input) => {
  await input.open(await findLane('bridge1'));
  await input.open(
    page.locator('aside summary:has-text("Compare with the successful start")').first(),
  );
  await waitForText('aside .nodes li', 'vmnet7');
});

testTask('shows the time of a crash and the preceding changes', '', async (input) => {
  await input.open(await findLane('later1'));
  assert.match(await waitForText('aside p', 'Crashed'), /Crashed at \d\d:\d\d:\d\d/);
  await waitForText('aside .change', 'shutdown crash');
  await page.locator('aside .change').nth(5).waitFor();
});

testTask('lists orphaned nodes', '', async (input) => {
  await input.open(page.locator('.toolbar a:has-text("Orphaned nodes")').first());
  await input.open(await findLane('earlier1'));
  await waitForText('aside details', '/local/domain/0/backend/vbd/12');
  assert.equal(await page.locator('.cards .card:has-text("web1")').count(), 0);
});

testTask(
  'shows the writer and the previous value of a node',
  '#/tree?path=/local/domain/0/backend/vif/1/0/bridge',
  async (input) => {
    await waitForText('aside .blame', 'netadmin');
    await waitForText('aside dd', 'xenbr7');
    await input.open(page.locator('aside a:has-text("Before the last change")').first());
    await waitForText('aside dd', 'xenbr0');
  },
);

testTask('shows the cause of a transaction conflict', '', async (input) => {
  await input.open(page.locator('#views a:has-text("Transactions")').first());
  await input.open(page.locator('.mark.is-conflict[href]'));
  await waitForText('aside .outcome', /EAGAIN.*READ \/tool\/pool\/master/);
  await waitForText('aside .nodes li', 'slave');
  await input.open(page.locator('aside .outcome a'));
  await waitForText('aside .subject', 'write /tool/pool/master host1→host2');
});

testTask(
  'shows the tree before a removal and the command to restore it',
  '#/log?by=cleanup',
  async (input) => {
    await input.open(page.locator('.change:has-text("/tool/backup")').first());
    await input.open(page.locator('aside a:has-text("Tree before this change")').first());
    await waitForText('aside code', /vxs restore --at=\d+ \/tool\/backup/);
    await waitForText('.node', 'monday');
  },
);

testTask('shows the tree at a time entered by the user', '#/log?by=backupd', async (input) => {
  const [day, time] = await Promise.all(
    ['h3', 'time'].map((selector) => page.locator(`.changes ${selector}`).first().innerText()),
  );
  await input.open(page.locator('#views a:has-text("Tree")'));
  await input.type(page.locator('input[name=at]'), `${day}T${time}`);
  await input.open(page.locator('.filters > button'));
  await waitForText('.filters a', 'Now');
  await waitForText('.node.changed', 'day'); // The last change before that time is revealed.
  await input.open(page.getByLabel('Children of tool'));
  await page.locator('.node', { hasText: 'backup' }).waitFor({ state: 'detached' });
  await input.open(page.getByLabel('Children of tool'));
  await waitForText('.node', 'backup');
});

testTask('groups writers by command or process, and flags a noisy guest', '', async (input) => {
  await input.open(page.locator('#views a:has-text("Writers")').first());
  await waitForText('.writers .legend', '▲ a guest that writes');
  assert.match(await waitForText('tbody tr', 'web2'), /web2 \(dom3\)\s+20\d\s+▲ [12]\d/);
  await waitForText('tbody td:first-child', /^xl/); // A slow query shows its rows as they arrive.
  assert.deepEqual(await page.locator('tbody td:first-child', { hasText: /^xl/ }).allInnerTexts(), [
    'xl',
  ]);
  await input.open(page.locator('.toolbar a:has-text("By process")'));
  await waitForText('tbody tr', /xl\[\d+\]/);
  assert.match(await page.locator('tbody tr').first().innerText(), /web2/);
});

testTask('filters the log by path and operation', '#/log', async (input) => {
  await input.type(page.locator('input[name=path]'), 'web2:data');
  await input.choose(page.locator('select[name=op]'), 'perms');
  await page.waitForURL(/op=perms/);
  await page.locator('.change', { hasText: 'create' }).first().waitFor({ state: 'detached' });
  assert.match(
    await page.locator('.change').first().innerText(),
    /tidy\[\d+\]\s+(web2 \(dom3\)\s+)?perms web2:data \(owner: dom0, others: none\)/,
  );
});

testTask('searches for the changes of a command', '', async (input) => {
  await input.type(page.locator('#search'), 'fix-perms');
  await page.keyboard.press('Enter');
  await input.open(page.locator('h2:has-text("Changes by") a').first());
  await waitForText('.log .change', 'perms');
  await page.locator('.log .change').nth(1).waitFor(); // Rows are streamed one at a time.
  assert.equal(await page.locator('.log .change').count(), 2);
});

testTask('filters the log by value', '#/log', async (input) => {
  await input.type(page.locator('input[name=value]'), 'xenbr7');
  await input.open(page.locator('.filters > button'));
  await page.locator('.change', { hasText: 'cleanup' }).first().waitFor({ state: 'detached' });
  await waitForText('.change', 'netadmin');
  assert.match(await page.locator('.change').last().innerText(), /netadmin/);
});

testTask('the overview shows the version and the failed VMs', '#/log', async (input) => {
  await waitForText('#top .version', /^\d+\.\d+\.\d+/);
  await waitForText('.state', 'Saved history');
  const failed = (await query('why')).filter((row) => row.verdict === 'failed');
  await waitForText('#vm-problems summary', `${failed.length} VMs failed`);
  await input.open(page.locator('#vm-problems summary'));
  await input.open(page.locator('#vm-problems .card', { hasText: 'bridge1' }));
  await waitForText('.finding.failed h3', 'vmnet7');
  assert.equal(await page.locator('#vm-problems[open]').count(), 0);
});

testTask(
  'the log collapses repeats and has headers and sequence numbers',
  '#/log',
  async (input) => {
    assert.match(
      await waitForText('.column-headers', 'Seq'),
      /Seq\s+Time UTC\s+Author\s+VM\s+Change/,
    );
    const { seq } = await newestChange('web2:data/load');
    assert.match(await waitForText('.repeats', '×199'), new RegExp(`^#${seq}\\s.*198→199`, 's'));
    // Older than the 200 writes, but loaded without a click.
    await waitForText('.change', 'netadmin');
    const writes = page.locator('.change', { hasText: 'write web2:data/load' });
    assert.equal(await writes.count(), 1);
    await input.open(page.locator('.repeats > button'));
    await writes.nth(198).waitFor();
  },
);

testTask(
  'the change panel has a commit ID, neighbours and a command',
  '#/log?by=netadmin',
  async (input) => {
    const { seq, commit } = await newestChange('--by=netadmin');
    await input.open(page.locator('.change').first());
    await waitForText('aside .commit', commit.slice(0, 12));
    // Arrives with the status.
    await page.locator('aside .command code[title*=" -R "]').waitFor();
    await input.open(page.locator('aside').getByLabel('Copy as vxs command'));
    await waitForText('aside .command', 'Copied');
    assert.equal(
      await page.evaluate(() => navigator.clipboard.readText()),
      `TZ=UTC vxs -R ${process.env.VXS_WEB_REPOSITORY} show ${seq}`,
    );
    await input.open(page.locator('.steppers a[href]', { hasText: 'Next' }));
    await waitForText('aside .subject', 'create /tool/pool/master');
    await input.open(page.locator(`.steppers a[href$="change=${seq}"]`, { hasText: 'Previous' }));
    await waitForText('aside .subject', 'xenbr0→xenbr7');
  },
);

testTask('compares two revisions', '#/compare', async (input) => {
  const { seq } = await newestChange('--by=netadmin');
  await input.type(page.locator('input[name=from]'), String(seq - 1));
  await input.type(page.locator('input[name=to]'), String(seq + 1));
  await input.open(page.locator('.filters > button'));
  await waitForText('.totals', '3 differences: 2 added, 1 changed, 0 removed');
  assert.match(await waitForText('.nodes li', 'bridge'), /xenbr0.*xenbr7/s);
  await input.open(page.locator('.nodes a', { hasText: 'bridge' }));
  await waitForText('.node.changed.open', /xenbr0 →\s*xenbr7/);
});

testTask('a preset time range applies to all views', '#/log', async (input) => {
  await waitForText('#overview', 'Last change');
  await input.open(page.locator('#range summary'));
  await input.open(page.locator('#range a', { hasText: 'Last 5 minutes' }));
  await page.locator('.change', { hasText: 'cleanup' }).waitFor({ state: 'detached' });
  await waitForText('.change', '/scenario/end');
  const { since } = urlFields();
  await input.open(page.locator('#views a', { hasText: 'Writers' }));
  await waitForText('tbody', 'scenario_test');
  assert.equal(await page.locator('tbody tr').count(), 1);
  await input.open(page.locator('#views a', { hasText: 'Transactions' }));
  await waitForText('.races .placeholder', /^No .*failed/);
  await input.open(page.locator('#views a', { hasText: 'Timeline' }));
  await waitForText('.lane.vm', 'slow1');
  assert.equal(await page.locator('.lane.vm', { hasText: 'crash1' }).count(), 0);
  assert.equal(urlFields().since, since);
  await input.open(page.getByLabel('Clear the time range'));
  await waitForText('.lane.vm', 'crash1');
});

test('the range picker and the axis use the displayed time zone', async () => {
  const { time } = await newestChange('--by=netadmin');
  const local = (seconds) =>
    new Date(Date.parse(time) + (345 * 60 + seconds) * 1000)
      .toISOString()
      .slice(0, 19)
      .replace(/:00$/, '');
  const zonedPage = await openPage(browser, server, {
    path: '#/log',
    timezoneId: 'Asia/Kathmandu',
  });
  await zonedPage.locator('#range summary', { hasText: 'UTC+5:45' }).click();
  await zonedPage.fill('#range [name=since]', local(-5));
  await zonedPage.fill('#range [name=until]', local(5));
  await zonedPage.click('#range button');
  await zonedPage.locator('.histogram', { hasText: /^1 commit / }).waitFor();
  await zonedPage.locator('.change', { hasText: 'netadmin' }).waitFor();
  assert.equal(await zonedPage.locator('.change').count(), 1);
  await zonedPage.keyboard.press('Escape');
  await zonedPage.keyboard.press('1');
  await zonedPage
    .locator('.axis .date', { hasText: `${local(-5).slice(0, 10)} UTC+5:45` })
    .waitFor();
  await zonedPage.context().close();
});

test('the histogram selects a time range with the mouse and the keyboard', () =>
  onPage('#/log?repeats=all', async () => {
    const total = (await query('log')).length;
    await waitForText('.histogram', `${total} commits`);
    await drag(page.locator('.columns'), 0.001, 0.06);
    await page.waitForURL(/since=.*until=/);
    const { since, until } = urlFields();
    const expected = await query('log', `--since=${since}`, `--until=${until}`);
    assert.ok(expected.length > 10 && expected.length < total / 2);
    await waitForText('.histogram', `${expected.length} commits`);
    await waitForText('.changes > .change:nth-child(2) .seq', `#${expected[0].seq}`);
    await page.goBack();
    await waitForText('.histogram', `${total} commits`);
    await page.locator('.columns').focus();
    for (const key of ['ArrowLeft', 'Shift+ArrowLeft']) await page.keyboard.press(key);
    await page.locator('.columns .selected').nth(1).waitFor();
    await page.keyboard.press('Enter');
    await waitForText('.histogram', /^1 commit /);
  }));

test('the timeline zooms to a VM, and dragging pans it', () =>
  onPage('#/timeline?vm=bridge1', async () => {
    await page.getByText('Zoom the timeline to this VM').click();
    await page.waitForURL(() => urlFields().since);
    await page.locator('main[aria-busy=false]').waitFor();
    await waitForFrames(page);
    const bar = page.locator('.lane.vm', { hasText: 'bridge1' }).locator('.bar');
    const before = await bar.boundingBox();
    assert.ok(before.width > 600, `a start of about one second is ${before.width} px wide`);
    const { since } = urlFields();
    await drag(page.locator('.lanes'), 0.5, 0.6);
    await page.waitForURL(() => urlFields().since < since);
    assert.ok(Math.abs((await bar.boundingBox()).x - before.x - 128) < 3);
    assert.equal(urlFields().vm, undefined, 'a drag is not a click');
  }));

test('the tree slider highlights the nodes that changed', async () => {
  const { seq } = await newestChange('--by=netadmin');
  await onPage(`#/tree?at=${seq - 1}`, async () => {
    await waitForText('.position', `#${seq - 1}`);
    await page.getByLabel('Revision slider').press('ArrowRight');
    await waitForText('.node.changed', /bridge\s*xenbr0 →\s*xenbr7/);
    await waitForText('.differences', `1 difference from #${seq - 1}`);
    assert.equal(await page.locator('.node.changed').count(), 1);
    await page.keyboard.press('End');
    await waitForText('.position', '/scenario/end');
  });
  await onPage(`#/tree?at=${(await newestChange('--by=cleanup')).seq}`, () =>
    waitForText('.node.changed.rm', 'backup'),
  );
});

test('decodes disks, states and permissions, and shows errors in red', async () => {
  await onPage('#/tree?path=/local/domain/1/device/vbd/51712/state', async () => {
    await waitForText('.node', /51712\s*xvda/);
    await waitForText('aside dd', '4 (Connected)');
    await waitForText('aside dd', 'owner: dom1, dom0: read, others: none');
  });
  await onPage('#/log?vm=bridge1', async () => {
    await page.locator('.change.bad', { hasText: 'hotplug-error' }).click();
    const colourOf = (selector) =>
      page
        .locator(selector)
        .first()
        .evaluate((element) => getComputedStyle(element).backgroundColor.match(/\d+/g).map(Number));
    const [red, green] = await colourOf('aside ins:has-text("vmnet7")');
    assert.ok(red > green);
  });
  const names = await page.evaluate(
    async (ids) => {
      const { parseDevicePath } = await import('./xen.js');
      return ids.map((id) => parseDevicePath(`/local/domain/0/backend/qdisk/1/${id}`).disk);
    },
    [51730, 768, 5632, 2049, 268_572_709, 1, '051712'],
  );
  assert.deepEqual(names, ['xvdb2', 'hda', 'hdc', 'sda1', 'xvdtq37', null, null]);
});

test('the search box suggests VMs, including destroyed ones', () =>
  onPage('#/log', async () => {
    await page.fill('#search', 'RIDG');
    await page.getByRole('option', { name: 'bridge1' }).click();
    await waitForText('aside h2', 'bridge1');
    await page.fill('#search', 'web');
    await page.getByRole('option', { name: 'web2' }).waitFor();
    for (const key of ['ArrowDown', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
    await waitForText('aside h2', 'web2');
  }));

test('a phone shows cards with the whole cause', async () => {
  const phone = await openPage(browser, server, { viewport: { width: 390, height: 800 } });
  const [{ summary }] = await query('why', 'dead1');
  const text = phone.locator('.cards .card .summary', { hasText: summary });
  assert.ok(
    await text.evaluate(
      (element) =>
        element.scrollHeight <= element.clientHeight &&
        element.scrollWidth <= element.clientWidth &&
        element.clientWidth > 300,
    ),
  );
  assert.equal(await phone.locator('.lane').count(), 0);
  await text.click();
  await phone.locator('.waterfall .bar').first().waitFor();
  assert.equal(
    await phone.locator('aside').evaluate((element) => element.scrollWidth - element.clientWidth),
    0,
  );
  await phone.context().close();
});

test('keyboard shortcuts control views, rows, the panel, search and help', () =>
  onPage('', async () => {
    await page.reload(); // Forget the VM of the previous test.
    await waitForText('.lane.vm', 'crash1');
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    await waitForText('aside h2', 'crash1');
    await page.keyboard.press('Escape');
    await page.locator('aside').waitFor({ state: 'detached' });
    await page.keyboard.press('5');
    await waitForText('.race', 'conflict with');
    await page.keyboard.press('/');
    await page.keyboard.type('hang1');
    await page.keyboard.press('Enter');
    await waitForText('.search .card', 'hung');
    await page.keyboard.press('Escape');
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await waitForText('.finding.failed h3', 'hung');
    await page.keyboard.press('?');
    await waitForText('[role=dialog]', 'Next or previous row');
    await page.keyboard.press('Escape');
    assert.equal(await page.locator('aside').count(), 1, 'Escape closes the help before the panel');
  }));

test('the title and header name the product, and devices have their Xen names', () =>
  onPage('#/timeline?vm=web1', async () => {
    await waitForText('#top h1', 'vxenstored');
    await waitForText('aside h2', 'web1 (dom1)');
    await waitForText('aside .device summary', 'xvda');
    assert.match(await page.title(), /^Timeline – .*vxenstored$/);
  }));

test('interprets an entered time in the displayed time zone', async () => {
  const zonedPage = await openPage(browser, server, {
    path: '#/log?by=netadmin',
    timezoneId: 'Asia/Kathmandu',
  });
  const [day, time] = await Promise.all(
    ['h3', 'time'].map((selector) => zonedPage.locator(`.changes ${selector}`).first().innerText()),
  );
  await zonedPage.goto(`${server.origin}/#/log?until=${day}T${time}`);
  await zonedPage.locator('.change').nth(10).waitFor();
  assert.equal(await zonedPage.locator('.change time').first().innerText(), time);
  await zonedPage.context().close();
});

test('offers a comparison for a VM that is not among the loaded lanes', () =>
  onPage('#/timeline?vm=bridge1', () =>
    waitForText('aside summary', 'Compare with the successful start'),
  ));

test('the tree scrolls to a linked node even if responses are slow', async () => {
  const shortPage = await openPage(browser, server, { viewport: { width: 1280, height: 300 } });
  await shortPage.evaluate(() => {
    // Delay: simulates a slow network.
    const pause = () => new Promise((resolve) => setTimeout(resolve, 200));
    const { fetch } = window;
    window.fetch = async (...request) => {
      const response = await fetch(...request);
      return new Response(
        response.body.pipeThrough(new TransformStream({ start: pause, flush: pause })),
        response,
      );
    };
  });
  await shortPage.goto(`${server.origin}/#/tree?path=/local/domain/11/name`);
  // Arrives after `name` but is shown above it.
  await shortPage.locator('.node a[href$="11%2Fdomid"]').waitFor();
  await shortPage.waitForFunction(
    () => document.querySelector('.node.open')?.getBoundingClientRect().top < innerHeight,
  );
  await shortPage.context().close();
});

test('search matches a partial path, and each writer links to its changes', async () => {
  await onPage('#/search?q=0/bridge', () => waitForText('.change', 'xenbr7'));
  for (const writer of ['dom0 kernel', 'daemon', 'xl']) {
    await onPage('#/writers', async () => {
      await page.click(`td a:text-is("${writer}")`);
      await page.locator('.log .change').first().waitFor();
    });
  }
});

test('supports both colour schemes and fits laptop and phone screens', async () => {
  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const isTooWide = () => page.evaluate(() => document.documentElement.scrollWidth > innerWidth);
  await page.emulateMedia({ colorScheme: 'dark' });
  assert.notEqual(await background(), 'rgb(255, 255, 255)');
  await page.emulateMedia({ colorScheme: 'light' });
  assert.equal(await background(), 'rgb(255, 255, 255)');
  for (const [width, height] of [
    [1280, 720],
    [390, 800],
  ]) {
    await page.setViewportSize({ width, height });
    for (const path of [
      '#/',
      '#/log',
      '#/tree',
      '#/compare',
      '#/transactions',
      '#/writers',
      '#/search?q=web1',
    ]) {
      await onPage(path, async () => {
        await page.locator('.view [data-row]').first().waitFor();
        assert.equal(await isTooWide(), false, `${path} at ${width}`);
      });
    }
  }
});
