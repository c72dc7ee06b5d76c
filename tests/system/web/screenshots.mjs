// Takes the documentation's screenshots from a recording of a real host, in the light and dark
// colour schemes: the diagnosis of a VM whose bridge did not exist, and a transaction that was
// retried. Usage: node screenshots.mjs WORK_DIR OUTPUT_DIR
import {
  loadRecording,
  openPage,
  startBrowser,
  startServer,
  vxs,
  waitForFrames,
} from './support.mjs';

const [workDir, outputDir] = process.argv.slice(2);
const browser = await startBrowser();
const repository = `${workDir}/host.git`;
await loadRecording('vxenstored/sample.fast-export', repository);

/// `findRoute(query)` returns the route to show. The picture is taken once `selectors` are visible.
async function capture(name, viewport, findRoute, selectors) {
  const server = await startServer(['--repository', repository]);
  const route = await findRoute((...args) => vxs(['--repository', repository, ...args]));
  const page = await openPage(browser, server, {
    path: `#/${route}`,
    viewport,
    deviceScaleFactor: 1.5,
  });
  for (const selector of ['.state.repository', ...selectors])
    await page.locator(selector).first().waitFor();
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme });
    await waitForFrames(page);
    await page.screenshot({ path: `${outputDir}/${name}-${colorScheme}.png` });
  }
  await page.context().close();
  await server.stop();
}

await capture('web-ui', { width: 1200, height: 720 }, () => 'timeline?vm=vm02', [
  '.span.failed',
  '.card.open',
  '#vm-problems',
  'aside .change',
]);
await capture(
  'transactions',
  { width: 1400, height: 830 },
  async (query) =>
    `transactions?change=${(await query('log', '--failed', 'web2:memory/target'))[0].seq}`,
  ['.mark[aria-current]', '.race.open', '.attempts', '.steppers a[href]:last-child'],
);
await browser.close();
