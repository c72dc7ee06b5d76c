// Takes screenshots of the web UI in the light and dark colour schemes.
// Usage: node screenshots.mjs REPOSITORY DIR [#/ROUTE]
import { openPage, startBrowser, startServer } from './support.mjs';

const [repository, dir, path = '#/timeline?show=failed'] = process.argv.slice(2);
const server = await startServer(['--repository', repository]);
server.address = server.address.replace(/host=[^&]*/, 'host=xen1');
const browser = await startBrowser();
for (const colorScheme of ['light', 'dark']) {
  const page = await openPage(browser, server, { path, colorScheme });
  await page.locator('.view [data-row]').first().waitFor();
  await page.waitForTimeout(3000);
  await page.screenshot({ path: `${dir}/web-ui-${colorScheme}.png` });
}
await browser.close();
await server.stop();
