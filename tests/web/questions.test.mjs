// What people ask about a host (tests/scene/questions_test.cc asks vxs), answered by clicks and by keys.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { openPage, startBrowser, startServer } from './support.mjs';

let server;
let browser;
let page;
before(async () => {
  server = await startServer(['--repository', process.env.SCENE]);
  browser = await startBrowser();
  page = await openPage(browser, server);
});
after(async () => {
  await browser?.close();
  assert.equal(await server?.stop(), 0);
});

/// Runs `steps` from this place on, as somebody who types the address, and asks that nothing went wrong.
async function onPage(path, steps) {
  await page.goto(`${server.origin}/${path || '#/'}`);
  await steps();
  assert.deepEqual(page.faults, []);
}
/// The line of a VM, which is in the document only near what is seen.
async function lineOf(vm) {
  const line = page.locator('.lane.vm', { hasText: vm }).first();
  await page.locator('.lane.vm').first().waitFor();
  // The numbers of the toolbar end in + until all lines have come.
  await page.locator('.toolbar small', { hasText: '+' }).first().waitFor({ state: 'detached' });
  for (let top = 0; (await line.count()) === 0 && top < 10_000; top += 400) {
    await page.locator('.view').evaluate((view, to) => view.scrollTo(0, to), top);
    await page.waitForTimeout(100);
  }
  return line;
}
/// Waits for an element with this text, and returns all that the element says.
async function said(selector, text) {
  const found = page.locator(selector).filter({ hasText: text }).first();
  await found.waitFor();
  return found.innerText();
}

/// Goes to an element with Tab and Shift-Tab alone.
async function tabTo(element) {
  const keyTo = ([it]) => {
    if (!it) return 'Tab'; // a lane that is far below the focus
    if (it === document.activeElement) return null;
    return it.compareDocumentPosition(document.activeElement) & Node.DOCUMENT_POSITION_FOLLOWING ? 'Shift+Tab' : 'Tab';
  };
  await element.waitFor();
  for (let presses = 0, key; (key = await element.evaluateAll(keyTo)); ++presses) {
    assert.ok(presses < 300, `the keyboard does not reach ${element}`);
    await page.keyboard.press(key);
  }
}
const hands = {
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
/// A test for each of the hands, on a page that knows nothing of the test before.
function question(name, path, steps) {
  for (const [by, hand] of Object.entries(hands)) {
    test(`${name}, by ${by}`, async () => {
      await page.goto(`${server.origin}/icon.svg`);
      await onPage(path, () => steps(hand));
    });
  }
}

question('why did bridge1 not start', '', async (hand) => {
  await hand.open(await lineOf('bridge1'));
  await said('aside .cause', 'vmnet7');
  await said('aside .device[open] .steps', 'hotplug error');
});

question('why has silent1 no network: seen without a click', '', async () => {
  await said('.lane.device', 'never responded');
});

question('why did a VM with a reused domid fail', '#/timeline?show=failed', async (hand) => {
  await hand.open(await lineOf('reused1'));
  await said('aside .cause', 'earlier dom');
});

question('when did vif0 of web1 connect, and how long was each step', '', async (hand) => {
  await lineOf('web1');
  await hand.open(page.locator('.life:has-text("web1")').locator('.lane.device:has-text("vif0")'));
  const steps = await said('aside .device[open] .steps', 'frontend Connected');
  assert.match(steps, /\d\d:\d\d:\d\d\.\d{3}\s+\+[\d.]+ m?s\s+frontend Connected/);
});

question('what differs between a good and a bad start', '', async (hand) => {
  await hand.open(await lineOf('bridge1'));
  await hand.open(page.locator('aside summary:has-text("Compare with the successful start")').first());
  await said('aside .nodes li', 'vmnet7');
});

question('what was just before the crash of later1, and when was it', '', async (hand) => {
  await hand.open(await lineOf('later1'));
  assert.match(await said('aside p', 'Crashed'), /Crashed at \d\d:\d\d:\d\d/);
  await said('aside .change', 'shutdown crash');
  await page.locator('aside .change').nth(5).waitFor();
});

question('which nodes outlived their domain', '', async (hand) => {
  await hand.open(page.locator('.toolbar a:has-text("Orphaned nodes")').first());
  await hand.open(await lineOf('earlier1'));
  await said('aside details', '/local/domain/0/backend/vbd/12');
  assert.equal(await page.locator('.lane.vm:has-text("web1")').count(), 0);
});

question('who changed the bridge of web1', '#/tree?path=/local/domain/0/backend/vif/1/0/bridge', async (hand) => {
  await said('aside .change', 'netadmin');
  await said('aside dd', 'xenbr7');
  await hand.open(page.locator('aside a:has-text("Before the last change")').first());
  await said('aside dd', 'xenbr0');
});

question('why did the transaction of xenopsd fail', '', async (hand) => {
  await hand.open(page.locator('#views a:has-text("Conflicts")').first());
  await said('.branches li.bad', 'xl write /tool/pool/master host1→host2');
  await said('.branches li.bad', 'EAGAIN');
  await said('.branches li', 'create /tool/pool/slave');
});

question('what was the tree at a time, and how does a deleted subtree come back', '#/log?by=cleanup', async (hand) => {
  await hand.open(page.locator('.change:has-text("/tool/backup")').first());
  await hand.open(page.locator('aside a:has-text("Tree before this change")').first());
  await said('aside code', /vxs restore \/tool\/backup --at \d+/);
  await said('.node', 'monday');
});

question('what was the tree at a time that somebody types', '#/log?by=backupd', async (hand) => {
  const [day, time] = await Promise.all(['h3', 'time'].map((each) => page.locator(`.changes ${each}`).first().innerText()));
  await hand.open(page.locator('#views a:has-text("Tree")'));
  await hand.type(page.locator('input[name=at]'), `${day}T${time}`);
  await hand.open(page.locator('.filters button'));
  await said('.filters a', 'Now');
  await hand.open(page.getByLabel('Children of tool'));
  await said('.node', 'backup');
});

question('who writes most', '', async (hand) => {
  await hand.open(page.locator('#views a:has-text("Writers")').first());
  assert.match(await said('tbody tr', 'web2'), /web2 \(dom3\)\s+20\d\s+[12]\d/);
  assert.match(await page.locator('tbody tr').first().innerText(), /web2/);
});

question('who took a directory from its guest', '#/log', async (hand) => {
  await hand.type(page.locator('input[name=path]'), 'web2:data');
  await hand.choose(page.locator('select[name=op]'), 'perms');
  await page.waitForURL(/op=perms/);
  await page.locator('.change', { hasText: 'create' }).first().waitFor({ state: 'detached' });
  assert.match(await page.locator('.change').first().innerText(), /tidy\s+(web2 \(dom3\)\s+)?perms web2:data n0/);
});

question('what did one command write', '', async (hand) => {
  await hand.type(page.locator('#search'), 'fix-perms');
  await page.keyboard.press('Enter');
  await hand.open(page.locator('h2:has-text("Changes by") a').first());
  await said('.log .change', 'perms');
  await page.locator('.log .change').nth(1).waitFor(); // they come one after the other
  assert.equal(await page.locator('.log .change').count(), 2);
});

question('since when does any VM have the bridge xenbr7', '#/log', async (hand) => {
  await hand.type(page.locator('input[name=value]'), 'xenbr7');
  await hand.open(page.locator('.filters button'));
  await page.locator('.change', { hasText: 'cleanup' }).first().waitFor({ state: 'detached' });
  await said('.change', 'netadmin');
  assert.match(await page.locator('.change').last().innerText(), /netadmin/);
});

test('the keyboard alone: a view, a line, its panel, search, and back', () =>
  onPage('', async () => {
    await said('.lane.vm', 'crash1');
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    await said('aside h2', 'crash1');
    await page.keyboard.press('Escape');
    await page.locator('aside').waitFor({ state: 'detached' });
    await page.keyboard.press('4');
    await said('.branches', 'EAGAIN');
    await page.keyboard.press('/');
    await page.keyboard.type('hang1');
    await page.keyboard.press('Enter');
    await said('.found', 'hung');
    await page.keyboard.press('Escape');
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await said('aside .cause', 'hung');
    await page.keyboard.press('?');
    await said('[role=dialog]', 'Next or previous row');
    await page.keyboard.press('Escape');
    assert.equal(await page.locator('aside').count(), 1, 'the help closes first');
  }));

test('the title and header name the product, and devices have their Xen names', () =>
  onPage('#/timeline?vm=web1', async () => {
    await said('#top h1', 'vxenstored');
    await said('aside h2', 'web1 (dom1)');
    await said('aside .device summary', 'xvda');
    assert.match(await page.title(), /^Timeline – .*vxenstored$/);
  }));

test('a time that is typed is in the zone of the times that are shown', async () => {
  const abroad = await openPage(browser, server, { path: '#/log?by=netadmin', timezoneId: 'Asia/Kathmandu' });
  const [day, time] = await Promise.all(['h3', 'time'].map((each) => abroad.locator(`.changes ${each}`).first().innerText()));
  await abroad.goto(`${server.origin}/#/log?until=${day}T${time}`);
  await abroad.locator('.change').nth(10).waitFor();
  assert.equal(await abroad.locator('.change time').first().innerText(), time);
  await abroad.context().close();
});

test('a VM that is not among the lanes is compared with a good one, too', () =>
  onPage('#/timeline?vm=bridge1', () => said('aside summary', 'Compare with the successful start')));

test('the tree scrolls to the node that a link names, also if answers begin late and end later', async () => {
  const low = await openPage(browser, server, { viewport: { width: 1280, height: 300 } });
  await low.evaluate(() => {
    const pause = () => new Promise((resolve) => setTimeout(resolve, 200));
    const { fetch } = window;
    window.fetch = async (...request) => {
      const response = await fetch(...request);
      return new Response(response.body.pipeThrough(new TransformStream({ start: pause, flush: pause })), response);
    };
  });
  await low.goto(`${server.origin}/#/tree?path=/local/domain/19/name`);
  await low.locator('.node a[href$="19%2Fdomid"]').waitFor(); // It comes after `name`, and stands above it.
  await low.waitForFunction(() => document.querySelector('.node.open')?.getBoundingClientRect().top < innerHeight);
  await low.context().close();
});

test('search finds some names of a path, and each writer leads to its changes', async () => {
  await onPage('#/search?q=0/bridge', () => said('.change', 'xenbr7'));
  for (const who of ['dom0 kernel', 'daemon']) {
    await onPage('#/writers', async () => {
      await page.click(`td a:text-is("${who}")`);
      await page.locator('.log .change').first().waitFor();
    });
  }
});

test('light, dark, laptop and phone: nothing runs out of the page', async () => {
  const ground = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const isTooWide = () => page.evaluate(() => document.documentElement.scrollWidth > innerWidth);
  await page.emulateMedia({ colorScheme: 'dark' });
  assert.notEqual(await ground(), 'rgb(255, 255, 255)');
  await page.emulateMedia({ colorScheme: 'light' });
  assert.equal(await ground(), 'rgb(255, 255, 255)');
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
