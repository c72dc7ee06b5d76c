// Tests the diagnosis and the waterfalls on recordings of a real Xen host (tests/recordings),
// without a daemon: histories, an ingested log and an ingested dump.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import {
  assertAccessible,
  eventually,
  loadRecording,
  openPage,
  startBrowser,
  startServer,
  vxs,
  waitForFrames,
} from './support.mjs';

let dir;
let browser;
before(async () => {
  dir = await mkdtemp('/tmp/vxs-web-');
  browser = await startBrowser();
});
after(async () => {
  await browser?.close();
  await rm(dir, { recursive: true, force: true });
});

/// Registers a test that calls `steps` with a page that shows the recording, and these helpers:
///   show(route)           navigates to a route such as log?vm=vm01
///   see(selector, text)   waits for an element with that text, and returns it
///   query(...args)        runs vxs on the same history
///   repository            the path of that history
function testRecording(name, recording, steps) {
  test(name, async () => {
    const repository = `${await mkdtemp(`${dir}/`)}/history.git`;
    await loadRecording(recording, repository);
    const server = await startServer(['--repository', repository]);
    const page = await openPage(browser, server);
    const see = async (selector, hasText) => {
      const element = page.locator(selector, { hasText }).first();
      await element.waitFor();
      return element;
    };
    try {
      await steps({
        page,
        see,
        repository,
        show: (route) => page.goto(`${server.origin}/#/${route}`),
        query: (...args) => vxs(['--repository', repository, ...args]),
      });
      assert.deepEqual(page.errors, []);
    } finally {
      await page.context().close();
      await server.stop();
    }
  });
}

test('a log without a time zone is shown in the zone in which its command reads it', async () => {
  const log = `${dir}/trace.log`;
  const recording = new URL('../../recordings/xenstored-4.17/basic.log.xz', import.meta.url);
  await writeFile(log, execFileSync('xz', ['-dc', recording.pathname], { maxBuffer: 1 << 28 }));
  const server = await startServer(['--repository', log]);
  const page = await openPage(browser, server, { timezoneId: 'Asia/Tokyo' });
  try {
    await page.goto(`${server.origin}/#/log?since=12:44:30`);
    await page.locator('.change', { hasText: '12:44:3' }).first().waitFor();
    assert.doesNotMatch(await page.locator('main .command code').first().textContent(), /Tokyo/);
  } finally {
    await page.context().close();
    await server.stop();
  }
});

testRecording(
  'counts the children of a directory, and the differences as vxs does',
  'vxenstored/sample.fast-export',
  async ({ page, see, show, query }) => {
    await show('tree');
    const { length: children } = await query('ls', '--depth=1', '/local/domain/1');
    await see('.node:has-text("vm01") small', new RegExp(`^${children} children$`));
    await see('.node:has-text("tool") small', /^\d+ children$/);
    // The last change creates a node and its two parents.
    await show('compare');
    await see('.totals', /^3 differences: 3 added, 0 changed, 0 removed$/);
    assert.equal(await page.locator('.nodes [data-row]').count(), 3);
    // A time of day is on the day of the last change.
    await show('compare?from=07:22:30&to=07:22:45');
    await see('.totals', /^3 differences/);
    const [{ seq }] = await query('log', '/tool/net/eth0/mtu');
    await show(`tree?at=${seq}`);
    await see('.differences', `3 differences from #${seq - 1}`);
  },
);

/// Returns the route of the VM and the moment that a mark names.
async function routeOfMark(group, label) {
  const marks = await readFile(
    new URL(`../../recordings/vxenstored/${group}.marks`, import.meta.url),
    'utf8',
  );
  const [, vm, , timeUs] = marks
    .split('\n')
    .map((line) => line.split('\t'))
    .find(([name]) => name === label);
  return `timeline?vm=${vm}&at=${new Date(timeUs / 1000).toISOString()}`;
}

const basic = 'vxenstored/basic.fast-export';
const sample = 'vxenstored/sample.fast-export';

testRecording(
  'a missing bridge has the verdict, the evidence and the next step above its waterfall',
  basic,
  async ({ page, see, show }) => {
    await see('.lane.device .annotation', 'Could not find bridge device xenbr7');
    await show('timeline?vm=vm02');
    const parts = [
      await see('.finding.failed h3', /^✕vm02 failed to start: .*xenbr7/),
      await see('.finding .steps li', /xenbr7.*vif-bridge/),
      await see('.next-step', /\w/),
      await see('.waterfall .span.hotplug_script.failed', /vif0.*xenbr7/),
    ];
    const tops = await Promise.all(parts.map(async (part) => (await part.boundingBox()).y));
    assert.deepEqual(
      tops,
      [...tops].sort((a, b) => a - b),
    );
    assert.ok(tops.at(-1) < 600, 'the failed span is visible without scrolling');
    assert.ok((await parts.at(-1).locator('.bar').boundingBox()).width > 40);
    assert.equal(await page.locator('.span.failed').count(), 1);
  },
);

testRecording(
  'a failed suspend has its own message, and not that of a later failure',
  'vxenstored/life-cycle.fast-export',
  async ({ see, show }) => {
    await show('timeline?vm=vm43');
    await see('.waterfall:has(summary:has-text("Suspend")) .message', /suspend/);
  },
);

testRecording('a change after the removal of a VM links to it', sample, async ({ see, show }) => {
  await show('log?change=114');
  await (await see('aside dd a[href]', 'dom2')).click();
  await see('.finding.failed h3', /vm02 .*xenbr7/);
});

testRecording('compares any two starts', sample, async ({ page, see, show }) => {
  await show('timeline?vm=vm02');
  await (await see('aside a', 'Compare this start with another')).click();
  await page.fill('[name=from]', 'web1');
  await page.keyboard.press('Enter');
  await see('.compare .nodes li', /bridge.*xenbr0.*xenbr7/);
  await show('compare?from=vm01&to=vm02');
  await see('.totals', 'between the two starts');
});

testRecording(
  'a range is applied as typed, or as selected',
  sample,
  async ({ page, see, show, query }) => {
    const expectRange = async (since, until) => {
      const { length } = await query('--utc', 'log', '--graph', '--since', since, '--until', until);
      await eventually(
        `${length} rows`,
        async () => (await page.locator('.change').count()) === length,
      );
    };
    await show('log?repeats=all');
    await page.click('#range summary');
    await page.fill('#range [name=since]', '07:22:36');
    await page.fill('#range [name=until]', '07:22:43');
    await page.click('#range button');
    await expectRange('07:22:36', '07:22:43');
    await (await see('.histogram .columns span:has(i)')).click();
    await page.waitForURL(/until=\d{4}-/);
    const selected = page.url();
    await page.click('#range summary');
    await page.click('#range button');
    await page.locator('#range[open]').waitFor({ state: 'detached' });
    assert.equal(page.url(), selected);
  },
);

testRecording(
  'a lane outside the time axis is marked',
  'vxenstored/host-reboot.fast-export',
  async ({ page, see }) => {
    await see('.lane .annotation', '◂ Earlier');
    assert.equal(await page.locator('.lane:not(:has(.bar, .annotation))').count(), 0);
  },
);

testRecording('a guest that never started has a neutral mark', sample, async ({ see, show }) => {
  await show('timeline?vm=db1');
  await see('.finding.neutral h3', /^–db1 .*the guest had not started/);
});

testRecording(
  'the bars of a start and a stop are to scale',
  basic,
  async ({ page, see, show, query }) => {
    await show('timeline?vm=vm01');
    await see('.finding.healthy', 'vm01');
    const [{ operations }] = await query('why', 'vm01');
    assert.deepEqual(await page.locator('.waterfall > summary b').allInnerTexts(), [
      'Start',
      'Stop',
    ]);
    for (const component of ['toolstack', 'backend', 'hotplug_script', 'guest', 'frontend'])
      await see(`.span.${component}`);
    for (const [i, { spans, start_time: start }] of operations.entries()) {
      const waterfall = page.locator('.waterfall').nth(i);
      const track = await waterfall.locator('.bars').first().boundingBox();
      const offsetOf = (span) => Date.parse(span.start_time) - Date.parse(start);
      const pixelsPerMs =
        track.width /
        Math.max(
          ...spans.map(
            (span) => offsetOf(span) + Math.max(span.duration_us, span.median_us) / 1000,
          ),
        );
      for (const [j, span] of spans.entries()) {
        const bar = await waterfall.locator('.bar').nth(j).boundingBox();
        assert.ok(Math.abs(bar.x - track.x - offsetOf(span) * pixelsPerMs) < 2, span.description);
        assert.ok(
          Math.abs(bar.width - Math.max(3, (span.duration_us / 1000) * pixelsPerMs)) < 2,
          span.description,
        );
      }
    }
  },
);

testRecording(
  'a start in progress shows the component that it waits for',
  basic,
  async ({ see, show }) => {
    await show(await routeOfMark('basic', 'script-hangs.waiting'));
    await see('.finding.in_progress');
    await see('.span.hotplug_script.waiting .message', 'vif-site2');
    await (await see('.note a', 'Show the latest')).click();
    await see('.span.hotplug_script.failed .message', 'hung');
  },
);

testRecording(
  'each hot-plug and unplug has a waterfall',
  'vxenstored/hot-plug.fast-export',
  async ({ see, show }) => {
    await show(await routeOfMark('hot-plug', 'attach-missing-bridge.failed'));
    await see('.waterfall[open]', /Hot-plug vif\d.*Could not find bridge/s);
    await (await see('.waterfall:not([open]) > summary', /Unplug xvd/)).click();
    await see('.waterfall[open]:has-text("Unplug xvd") .bar');
  },
);

testRecording(
  'a start with QEMU has a span for the device model',
  'vxenstored/hvm.fast-export',
  async ({ see, show }) => {
    await show('timeline?vm=vm81');
    await see('.span.device_model .bar');
  },
);

testRecording(
  'a start by xenopsd names the script that never reported',
  'vxenstored/xenopsd.fast-export',
  async ({ see, show }) => {
    await show('timeline?vm=noudev');
    await see('.finding.failed h3', /never reported on vif0/);
    await see('.waterfall[open]', /complete the start/);
  },
);

testRecording(
  'a driver domain links to the VMs that depend on it',
  'vxenstored/driver-domain.fast-export',
  async ({ see, show }) => {
    await show('timeline?vm=vm65');
    await (await see('.dependents a', 'vm66')).click();
    await see('.finding.failed h3', /vm66 .*driver domain vm65/);
  },
);

testRecording(
  'a history without start times does not claim any',
  basic,
  async ({ page, see, show }) => {
    await show('transactions?change=86');
    await see('.mark.no-start[aria-current]');
    await see('.legend', 'start not recorded');
    await see(
      'aside',
      /time not recorded.*Overwritesnot recorded.*in orderNot recorded.*watchesNot recorded/s,
    );
    assert.equal(await page.locator('.marks .mark:not(.no-start, .is-change)').count(), 0);
  },
);

testRecording(
  'the chart has an arrow for each conflict and overwrite of a real host',
  'vxenstored/races.fast-export',
  async ({ page, show, query }) => {
    const rows = [
      ...(await query('log', '--failed')).filter((row) => row.conflicts_with),
      ...(await query('log', '--overwrites')),
    ];
    assert.ok(rows.length > 1);
    for (const { seq, conflicts_with: cause, transaction } of rows) {
      await show(`transactions?change=${seq}`);
      await page
        .locator(
          `.arrow[data-from="${(cause ?? transaction.overwrites[0]).seq}"][data-to="${seq}"]`,
        )
        .waitFor({ state: 'attached' });
    }
  },
);

testRecording(
  'a copy names its host, a search opens a change, and axis labels do not overlap',
  basic,
  async ({ page, see, show, repository }) => {
    const address = execFileSync('git', ['--git-dir', repository, 'log', '-1', '--format=%ce'], {
      encoding: 'utf8',
    });
    assert.equal(await page.locator('#top .host').innerText(), address.trim().split('@')[1]);
    await page.fill('#search', '#86');
    await page.keyboard.press('Enter');
    await see('aside h2', '#86');
    await show('log?change=86');
    await see('.histogram .ticks span');
    await waitForFrames(page);
    const boxes = await page
      .locator('.histogram .ticks span')
      .evaluateAll((labels) => labels.map((label) => label.getBoundingClientRect().toJSON()));
    assert.ok(boxes.length > 1 && boxes.slice(1).every((box, i) => box.left >= boxes[i].right));
  },
);

testRecording("a VM's log has watches only on request", sample, async ({ page, see, show }) => {
  await show('log?vm=vm02');
  await see('.log .change', 'hotplug-error');
  assert.equal(await page.locator('.log .change', { hasText: 'unwatch' }).count(), 0);
  await (await see('.filters a', 'Show watches')).click();
  await see('.log .change', 'unwatch');
});

testRecording(
  'Compare and Tree start with content, although the last entry is a refusal',
  sample,
  async ({ see, show }) => {
    await show('compare');
    await see('.compare .nodes li', 'mtu');
    await show('compare?to=445'); // This change wrote the same value.
    await see('.compare .nodes li', 'jobs');
    await show('compare?from=-1m');
    await see('.compare .nodes li', 'xenbr0');
    await show('tree');
    await see('.node .tag', 'Domain-0');
  },
);

testRecording('a search omits the sections without matches', basic, async ({ page, see, show }) => {
  await show('search?q=xenbr7');
  await see('.search h2', 'Values containing this text');
  await page.waitForFunction(() => !document.querySelector('.search .placeholder'));
  assert.equal(await page.locator('.search section').count(), 1);
  await show('search?q=absent');
  await see('.search .placeholder', 'No matches');
  assert.equal(await page.locator('.search > *').count(), 1);
});

testRecording('axe-core finds nothing in the views', basic, async ({ page, see, show }) => {
  const views = {
    timeline: ['.lane.device', '#vm-problems'],
    'timeline?vm=vm02': ['.card.open', 'aside .change'],
    'log?vm=vm02&change=95': ['.log .change.open', 'aside .nodes'],
    'tree?at=86&path=/local/domain/2/name': ['.node.open', 'aside .change'],
    'compare?from=85&to=86': ['.compare .nodes li'],
    writers: ['.writes'],
    'search?q=vm01': ['.search .card', '.search .change'],
  };
  for (const [route, selectors] of Object.entries(views)) {
    await show(route);
    for (const selector of selectors) await see(selector);
    await assertAccessible(page);
  }
});

testRecording(
  'an ingested log has the same cause and a waterfall',
  'oxenstored/basic.log',
  async ({ see, show }) => {
    await see('.state', 'Saved history');
    await show('timeline?vm=vm02');
    await see('.span.hotplug_script.failed .message', 'xenbr7');
    await show('log');
    await see('.histogram', /\d+ commits/);
    await show('transactions');
    await see('.marks .mark');
    await see('.races', 'ingested');
  },
);

testRecording(
  'no view of a dump claims a time',
  'dumps/vxenstored/script-hangs.waiting.f',
  async ({ page, see, show }) => {
    await see('#overview', 'No times recorded');
    const views = {
      timeline: ['.cards .card', 'vif-site2'],
      'timeline?vm=vm05&device=vif0': ['.device[open]', 'InitWait'],
      'log?change=1': ['aside .nodes', 'qemu_xen'],
      'tree?path=/local/domain/5/name': ['aside dd', 'vm05'],
      'search?q=vm0': ['.search .card', 'vm01'],
    };
    for (const [route, expected] of Object.entries(views)) {
      await show(route);
      await see(...expected);
      assert.deepEqual((await page.locator('time').allInnerTexts()).filter(Boolean), [], route);
      assert.doesNotMatch(
        await page.locator('body').innerText(),
        /1970-|NaN|undefined|\bnull\b|\b\d[\d.]* (ms|s|min)\b/,
        route,
      );
      assert.equal(await page.locator('#range, .histogram, .axis, .bar').count(), 0, route);
    }
  },
);

testRecording(
  'the views report history that expires while the server runs',
  basic,
  async ({ see, show, query, repository }) => {
    await see('.lane', 'vm01');
    const { commit, seq } = (await query('log', '--vm', 'vm02', '--op', 'introduced'))[0];
    await writeFile(`${repository}/shallow`, `${commit}\n`);
    for (const view of ['log', 'writers']) {
      await show(view);
      await see(`.view.${view}`);
      await see('#limits', /history .*is missing/i);
    }
    await show('timeline');
    await see('.lane', 'vm02');
    await see('#limits', 'is missing');
    await show('timeline?vm=vm02');
    await see('.vm-panel .note', 'older history is missing');
    for (const [view, fields] of [
      ['log', 'path=/missing'],
      ['tree', `at=${seq - 1}`],
      ['compare', 'from=2'],
    ]) {
      await show(`${view}?${fields}`);
      await see(`.view.${view} .placeholder`, 'older history is missing');
    }
  },
);

testRecording(
  'a denial shows the permissions, and links to the change that set them',
  'vxenstored/refusals.fast-export',
  async ({ page, see, show, query }) => {
    const { seq } = (await query('log', '--op=refused')).find(
      ({ refusal }) => refusal?.error === 'EACCES' && refusal.request === 'WRITE',
    );
    const [
      {
        details: { denial },
      },
    ] = await query('show', String(seq));
    await show(`transactions?change=${seq}`);
    await see('.mark.is-rejected[aria-current]');
    await see('aside dl', `Denied by${denial.path}Permissionsowner: dom`);
    await assertAccessible(page);
    await (await see('aside dd a', denial.set_by)).click();
    await see('aside h2', `#${denial.set_seq}`);
  },
);

testRecording('a device is interrupted by the failure of another', basic, async ({ see, show }) => {
  await show('timeline?vm=vm02');
  await see('aside .device summary', 'xvda setup interrupted');
});

testRecording(
  'a report is identified as one, and is unpacked only once',
  'vxenstored/races.fast-export',
  async ({ page, see, query }) => {
    const file = `${dir}/report.tar.gz`;
    await query('report', '-o', file);
    const server = await startServer(['-R', file]);
    try {
      await writeFile(file, ''); // A query that opened the file again would fail.
      await page.goto(server.address);
      await see('.state', 'Report');
      await see('.lane.vm');
      await page.goto(`${server.origin}/#/transactions`);
      await (await see('.race', 'conflict with')).click();
      await see('aside .command code[title*="report.tar.gz show"]');
      await see('#limits', 'private text is replaced');
      assert.equal(await page.getByText('this report covers').count(), 1);
      await assertAccessible(page);
    } finally {
      await server.stop();
    }
  },
);
