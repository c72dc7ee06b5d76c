// Takes the README's screenshots, in the light and dark colour schemes: the diagnosis of a VM whose
// bridge did not exist, from a recording of a real host.
// Usage: node screenshots.mjs WORK_DIR OUTPUT_DIR
import { loadRecording, openPage, startBrowser, startServer } from './support.mjs';

const [workDir, outputDir] = process.argv.slice(2);
const repository = `${workDir}/history.git`;
await loadRecording('vxenstored/basic.fast-export', repository);
const server = await startServer(['--repository', repository]);
server.address = server.address.replace(/host=[^&]*/, 'host=xen1');
const browser = await startBrowser();
for (const colorScheme of ['light', 'dark']) {
  const page = await openPage(browser, server, { path: '#/timeline?vm=vm02', colorScheme, viewport: { width: 1200, height: 720 }, deviceScaleFactor: 1.5 });
  for (const selector of ['.span.failed', '.card.open', '#vm-problems', '.state.repository', 'aside .change']) await page.locator(selector).first().waitFor();
  await page.screenshot({ path: `${outputDir}/web-ui-${colorScheme}.png` });
}
await browser.close();
await server.stop();
