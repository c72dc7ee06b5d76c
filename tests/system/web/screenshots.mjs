// Takes the documentation's screenshots of the sample history, in the light and dark colour
// schemes. Usage: node screenshots.mjs WORK_DIR OUTPUT_DIR
import { openPage, serveSample, startBrowser, waitForFrames } from './support.mjs';

const [workDir, outputDir] = process.argv.slice(2);
const browser = await startBrowser();
const { server, routes } = await serveSample(workDir);

/// The picture is taken once `selectors` are visible.
async function capture(name, viewport, path, selectors) {
  const page = await openPage(browser, server, { path, viewport, deviceScaleFactor: 1.5 });
  for (const selector of ['.state.repository', ...selectors])
    await page.locator(selector).first().waitFor();
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme });
    await waitForFrames(page);
    await page.screenshot({ path: `${outputDir}/${name}-${colorScheme}.png` });
  }
  await page.context().close();
}

await capture('web-ui', { width: 1200, height: 720 }, routes.failure, [
  '.span.failed',
  '.card.open',
  '#vm-problems',
  'aside .change',
]);
await capture('transactions', { width: 1400, height: 830 }, routes.race, [
  '.mark[aria-current]',
  '.race.open',
  '.attempts',
  '.steppers a[href]:last-child',
]);
await server.stop();
await browser.close();
