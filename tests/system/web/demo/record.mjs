// Writes the demonstration: the web UI and the answers of `vxs web` for the sample history, in one
// HTML file. Usage: node record.mjs WORK_DIR OUTPUT_FILE
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import { newPage, serveSample, startBrowser, vxs } from '../support.mjs';
import { explore } from './explore.mjs';

const [workDir, outputFile] = process.argv.slice(2);
const root = new URL('../../../../', import.meta.url);
const read = (path) => readFileSync(new URL(path, root), 'utf8');
const list = (dir) =>
  readdirSync(new URL(dir, root))
    .filter((name) => /^\w+\.(js|css|html|svg)$/.test(name))
    .sort()
    .map((name) => `${dir}/${name}`);
// tests/lint/demo_test.py compares the checksums of these files.
const sourcePaths = [...list('tools/vxs/web/page'), ...list('tests/system/web/demo')];
const sources = Object.fromEntries(sourcePaths.map((path) => [basename(path), read(path)]));
const sha256 = (text) => createHash('sha256').update(text).digest('hex');
const dataUrl = (type, text) => `data:${type},${text.replace(/[%#<"\t\n]/g, encodeURIComponent)}`;

const { repository, server, routes } = await serveSample(workDir);
const get = (path) =>
  fetch(server.origin + path, { headers: { Authorization: `Bearer ${server.token}` } });

/// Adapts a module to the import map. A data URL has no directory, so imports use bare names.
function adapt(name, text) {
  if (name !== 'recorded_route.js') text = text.replace("'./route.js'", "'./recorded_route.js'");
  if (['log.js', 'transactions.js'].includes(name)) {
    // Show the whole sample at once. Otherwise, each selection could load another window.
    assert.match(text, /pageSize = \d+/);
    text = text.replace(/pageSize = \d+/, 'pageSize = 1000');
  }
  return text.replace(/(['`])\.\/(?=[\w${}]+\.js\1)/g, '$1');
}

/// Returns the HTML file. `files` are added to the sources, or replace them.
function assemble(files, answers) {
  const imports = Object.entries({ ...sources, ...files })
    .filter(([name]) => name.endsWith('.js'))
    .map(([name, text]) => [name, dataUrl('text/javascript', adapt(name, text))]);
  const parts = {
    ...routes,
    answers,
    icon: dataUrl('image/svg+xml', sources['icon.svg']),
    licences: /htm: Copyright.*?(?=\n\*\/)/s.exec(sources['preact.js'])[0],
    modules: JSON.stringify({ imports: Object.fromEntries(imports) }, null, 1),
    sources: sourcePaths.map((path) => `${sha256(read(path))}  ${path}`).join('\n'),
    style: sources['style.css'] + sources['player.css'],
  };
  return sources['template.html'].replace(/\{\{(\w+)\}\}/g, (_, name) => parts[name]);
}

/// Returns {status, text}, without the details of this machine and of this build.
async function ask(url) {
  const response = await get(url);
  let text = (await response.text()).replaceAll(repository, 'build/samples/host.git');
  assert.ok([200, 404].includes(response.status), `${url}: ${text}`);
  if (url.startsWith('/api/status'))
    text = text
      .replace(/("vxs_version":"[^"+]*)[^"]*/, '$1')
      .replace(/(?<="size_bytes":)\d+/g, '0');
  return { status: response.status, text };
}

/// Encodes a map from URLs to promises of answers, for answers.js.
async function encode(recorded) {
  const urls = [...recorded.keys()].sort(new Intl.Collator('en', { numeric: true }).compare);
  const indices = new Map();
  const indexOf = (line) => indices.get(line) ?? indices.set(line, indices.size).size - 1;
  const answers = {};
  for (const url of urls) {
    const { status, text } = await recorded.get(url);
    answers[url] = [status, ...text.split('\n').filter(Boolean).map(indexOf)];
  }
  const json = JSON.stringify({ lines: [...indices.keys()], answers });
  return gzipSync(json, { level: 9 }).toString('base64');
}

const browser = await startBrowser();
try {
  const tables = { 'xen_tables.js': await (await get('/xen_tables.js')).text() };
  const recorder = `${workDir}/recorder.html`;
  writeFileSync(
    recorder,
    assemble({ ...tables, 'answers.js': 'export const findAnswer = window.askServer;' }, ''),
  );
  const recorded = new Map();
  const page = await newPage(browser);
  await page.exposeFunction(
    'askServer',
    (url) => recorded.get(url) ?? recorded.set(url, ask(url)).get(url),
  );
  await page.goto(pathToFileURL(recorder).href);
  // A reader may type the name of a VM into the address.
  const names = await vxs(['-R', repository, 'vms', '--names']);
  const byName = names.map(({ vm }) => `#/timeline?vm=${vm}`);
  const visited = await explore(page, true, byName);
  // A narrow histogram has fewer bars.
  await page.setViewportSize({ width: 400, height: 800 });
  await explore(page, false);
  assert.deepEqual(page.errors, []);
  const html = assemble(tables, await encode(recorded));
  writeFileSync(outputFile, html);
  console.log(
    `${outputFile}: ${visited.length} routes, ${recorded.size} answers, ` +
      `${Math.round(Buffer.byteLength(html) / 1000)} kB`,
  );
} finally {
  await browser.close();
  await server.stop();
}
