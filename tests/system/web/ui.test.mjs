// Performs typical troubleshooting tasks in the web UI, with the mouse and with the keyboard, and checks
// navigation and layout. tests/integration/scenario/investigation_test.cc covers the same tasks on
// the command line.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { openPage, startBrowser, startServer } from './support.mjs';

let server;
let browser;
let page;
before(async () => {
  server = await startServer(['--repository', process.env.VXS_WEB_REPOSITORY]);
  browser = await startBrowser();
  page = await openPage(browser, server);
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
    await page.waitForTimeout(100);
  }
  return lane;
}
/// Waits for an element that contains `text` and returns its full text.
async function waitForText(selector, text) {
  const found = page.locator(selector).filter({ hasText: text }).first();
  await found.waitFor();
  return found.innerText();
}

/// Moves the focus to `element` using only Tab and Shift+Tab.
async function tabTo(element) {
  const nextKey = ([target]) => {
    if (!target) return 'Tab'; // The lane is far below the focus and not in the DOM yet.
    if (target === document.activeElement) return null;
    return target.compareDocumentPosition(document.activeElement) & Node.DOCUMENT_POSITION_FOLLOWING ? 'Shift+Tab' : 'Tab';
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
  await waitForText('aside .cause', 'vmnet7');
  await waitForText('aside .device[open] .steps', 'hotplug error');
});

testTask('shows an unresponsive frontend in the timeline', '', async () => {
  await waitForText('.lane.device', 'never responded');
});

testTask('shows a failure caused by a reused domid', '#/timeline?show=failed', async (input) => {
  await input.open(await findLane('reused1'));
  await waitForText('aside .cause', 'earlier dom');
});

testTask('shows the time and duration of each device step', '', async (input) => {
  await findLane('web1');
  await input.open(page.locator('.instance:has-text("web1")').locator('.lane.device:has-text("vif0")'));
  const steps = await waitForText('aside .device[open] .steps', 'frontend Connected');
  assert.match(steps, /\d\d:\d\d:\d\d\.\d{3}\s+\+[\d.]+ m?s\s+frontend Connected/);
});

testTask('compares a failed start with a successful start', '', async (input) => {
  await input.open(await findLane('bridge1'));
  await input.open(page.locator('aside summary:has-text("Compare with the successful start")').first());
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
  assert.equal(await page.locator('.lane.vm:has-text("web1")').count(), 0);
});

testTask('shows the writer and the previous value of a node', '#/tree?path=/local/domain/0/backend/vif/1/0/bridge', async (input) => {
  await waitForText('aside .change', 'netadmin');
  await waitForText('aside dd', 'xenbr7');
  await input.open(page.locator('aside a:has-text("Before the last change")').first());
  await waitForText('aside dd', 'xenbr0');
});

testTask('shows the cause of a transaction conflict', '', async (input) => {
  await input.open(page.locator('#views a:has-text("Conflicts")').first());
  await waitForText('.branches li.bad', 'xl write /tool/pool/master host1→host2');
  await waitForText('.branches li.bad', 'EAGAIN');
  await waitForText('.branches li', 'create /tool/pool/slave');
});

testTask('shows the tree before a removal and the command to restore it', '#/log?by=cleanup', async (input) => {
  await input.open(page.locator('.change:has-text("/tool/backup")').first());
  await input.open(page.locator('aside a:has-text("Tree before this change")').first());
  await waitForText('aside code', /vxs restore \/tool\/backup --at \d+/);
  await waitForText('.node', 'monday');
});

testTask('shows the tree at a time entered by the user', '#/log?by=backupd', async (input) => {
  const [day, time] = await Promise.all(['h3', 'time'].map((selector) => page.locator(`.changes ${selector}`).first().innerText()));
  await input.open(page.locator('#views a:has-text("Tree")'));
  await input.type(page.locator('input[name=at]'), `${day}T${time}`);
  await input.open(page.locator('.filters button'));
  await waitForText('.filters a', 'Now');
  await input.open(page.getByLabel('Children of tool'));
  await waitForText('.node', 'backup');
});

testTask('lists the busiest writer first', '', async (input) => {
  await input.open(page.locator('#views a:has-text("Writers")').first());
  assert.match(await waitForText('tbody tr', 'web2'), /web2 \(dom3\)\s+20\d\s+[12]\d/);
  assert.match(await page.locator('tbody tr').first().innerText(), /web2/);
});

testTask('filters the log by path and operation', '#/log', async (input) => {
  await input.type(page.locator('input[name=path]'), 'web2:data');
  await input.choose(page.locator('select[name=op]'), 'perms');
  await page.waitForURL(/op=perms/);
  await page.locator('.change', { hasText: 'create' }).first().waitFor({ state: 'detached' });
  assert.match(await page.locator('.change').first().innerText(), /tidy\s+(web2 \(dom3\)\s+)?perms web2:data n0/);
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
  await input.open(page.locator('.filters button'));
  await page.locator('.change', { hasText: 'cleanup' }).first().waitFor({ state: 'detached' });
  await waitForText('.change', 'netadmin');
  assert.match(await page.locator('.change').last().innerText(), /netadmin/);
});

test('keyboard shortcuts control views, rows, the panel, search and help', () =>
  onPage('', async () => {
    await waitForText('.lane.vm', 'crash1');
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    await waitForText('aside h2', 'crash1');
    await page.keyboard.press('Escape');
    await page.locator('aside').waitFor({ state: 'detached' });
    await page.keyboard.press('4');
    await waitForText('.branches', 'EAGAIN');
    await page.keyboard.press('/');
    await page.keyboard.type('hang1');
    await page.keyboard.press('Enter');
    await waitForText('.result', 'hung');
    await page.keyboard.press('Escape');
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await waitForText('aside .cause', 'hung');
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
  const zonedPage = await openPage(browser, server, { path: '#/log?by=netadmin', timezoneId: 'Asia/Kathmandu' });
  const [day, time] = await Promise.all(['h3', 'time'].map((selector) => zonedPage.locator(`.changes ${selector}`).first().innerText()));
  await zonedPage.goto(`${server.origin}/#/log?until=${day}T${time}`);
  await zonedPage.locator('.change').nth(10).waitFor();
  assert.equal(await zonedPage.locator('.change time').first().innerText(), time);
  await zonedPage.context().close();
});

test('offers a comparison for a VM that is not among the loaded lanes', () =>
  onPage('#/timeline?vm=bridge1', () => waitForText('aside summary', 'Compare with the successful start')));

test('the tree scrolls to a linked node even if responses are slow', async () => {
  const shortPage = await openPage(browser, server, { viewport: { width: 1280, height: 300 } });
  await shortPage.evaluate(() => {
    const pause = () => new Promise((resolve) => setTimeout(resolve, 200));
    const { fetch } = window;
    window.fetch = async (...request) => {
      const response = await fetch(...request);
      return new Response(response.body.pipeThrough(new TransformStream({ start: pause, flush: pause })), response);
    };
  });
  await shortPage.goto(`${server.origin}/#/tree?path=/local/domain/19/name`);
  await shortPage.locator('.node a[href$="19%2Fdomid"]').waitFor(); // Arrives after `name` but is shown above it.
  await shortPage.waitForFunction(() => document.querySelector('.node.open')?.getBoundingClientRect().top < innerHeight);
  await shortPage.context().close();
});

test('search matches a partial path, and each writer links to its changes', async () => {
  await onPage('#/search?q=0/bridge', () => waitForText('.change', 'xenbr7'));
  for (const writer of ['dom0 kernel', 'daemon']) {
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
  for (const [width, height] of [[1280, 720], [390, 800]]) {
    await page.setViewportSize({ width, height });
    for (const path of ['#/', '#/log', '#/tree', '#/conflicts', '#/writers', '#/search?q=web1']) {
      await onPage(path, async () => {
        await page.locator('.view [data-row]').first().waitFor();
        assert.equal(await isTooWide(), false, `${path} at ${width}`);
      });
    }
  }
});
