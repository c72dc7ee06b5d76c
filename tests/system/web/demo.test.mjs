// Tests the committed docs/demo.html as a reader opens it: as a file, offline, and on another date
// and in another time zone than those of the recording.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { explore } from './demo/explore.mjs';
import { newPage, startBrowser } from './support.mjs';

const address = new URL('../../../docs/demo.html', import.meta.url).href;

let browser;
let page;
const requests = [];
before(async () => {
  browser = await startBrowser();
  page = await newPage(browser, { offline: true, timezoneId: 'Asia/Kathmandu', locale: 'de-DE' });
  await page.addInitScript(() => (Date.now = () => Date.parse('2041-07-01')));
  page.on('request', (request) => requests.push(request.url()));
  await page.goto(address);
});
after(() => browser?.close());

const see = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();

test('opens on a failed VM, states that it is a recording, and links to a race', async () => {
  await see('.finding.failed', 'Could not find bridge device xenbr7');
  await see('#recording', 'This is a recording');
  await page.getByRole('link', { name: 'a race' }).click();
  await see('.outcome', 'was invalidated by');
  await page.goBack();
  await see('.finding.failed', 'xenbr7');
});

test('each kind of link and control has an answer, in every view', async () => {
  const routes = await explore(page, false);
  assert.deepEqual([...new Set(routes.map((route) => /\w+/.exec(route)[0]))].sort(), [
    'compare',
    'log',
    'timeline',
    'transactions',
    'tree',
    'writers',
  ]);
});

test('a VM opens by its name, and the help lists only controls that exist', async () => {
  await page.goto(`${address}#/timeline?vm=vm01`);
  await see('.finding.healthy', 'vm01');
  await page.keyboard.press('?');
  assert.doesNotMatch(await page.locator('.help').innerText(), /Search|slider|histogram/);
  await page.keyboard.press('Escape');
});

test('the timeline zooms without a time range', async () => {
  await page.getByRole('link', { name: 'Timeline', exact: true }).click();
  const ticks = page.locator('.timeline .ticks');
  const fitted = await ticks.innerText();
  await page.getByLabel('Zoom in').click();
  // Delay: the product sets the range after 400 ms.
  await page.waitForTimeout(600);
  assert.notEqual(await ticks.innerText(), fitted);
  assert.equal(page.url(), `${address}#/timeline`);
});

test('a request without an answer gives a notice instead of a result', async () => {
  for (const route of ['log?value=xenbr7', 'tree?at=100', 'search?q=vm']) {
    await page.goto(`${address}#/${route}`);
    await see('#unrecorded', 'not part of the recording');
    assert.ok(await page.locator('main').isHidden());
    await page.getByRole('link', { name: 'Return to the start' }).click();
    await see('.finding.failed', 'xenbr7');
    assert.ok(await page.locator('#unrecorded').isHidden());
  }
});

test('reports no error, and loads nothing else', () => {
  assert.deepEqual(page.errors, []);
  assert.deepEqual(
    requests.filter((url) => !url.startsWith('data:') && url.split('#')[0] !== address),
    [],
  );
});
