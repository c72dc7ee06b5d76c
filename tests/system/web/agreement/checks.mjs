// Compares a part of the page with the output of the command that it offers. Each check gets
// `shown`, from readPart(), and the objects of the command's result.
import assert from 'node:assert/strict';

/// Runs in the browser. Describes the view or panel around the element of a command.
export function readPart(code) {
  const part = code.closest('.view, aside');
  const all = (selector) => [...part.querySelectorAll(selector)];
  const text = (element, selector) => element.querySelector(selector)?.textContent ?? null;
  const valueOf = (element) => element && element.textContent.replace(/ \([\w ]+\)$/, '');
  const field = (link, name) => new URLSearchParams(link.hash.split('?')[1]).get(name);
  return {
    command: code.title,
    text: part.textContent,
    hasMore: all('button').some((button) => /^(‹ )?Load older|^Show more/.test(button.textContent)),
    hasNewer: all('button').some((button) => /newest/i.test(button.textContent)),
    isCollapsed: all('.repeats').length > 0,
    changes: all('.change').map((row) => ({ seq: text(row, '.seq'), text: row.textContent })),
    marks: all('.mark[data-seq]').map((mark) => Number(mark.dataset.seq)),
    differences: all('.nodes li:not(.directory)').map((item) => ({
      path: item.querySelector('a').title,
      value: valueOf(item.querySelector('ins q')),
    })),
    nodes: all('.node:not(.rm) > a').map((link) => ({
      path: field(link, 'path'),
      value: valueOf(link.querySelector(':scope > q')) ?? '',
      isOpen: link.previousSibling.ariaExpanded === 'true',
    })),
    vms: all('.card .name, .lane.vm .label').map((label) => /dom\d+/.exec(label.textContent)[0]),
    isChart: all('.lanes').length > 0,
    selectedCount: text(part, '.toolbar .selected small'),
    counts: all('.writes tbody tr').map((row) => `${text(row, 'td')} ${text(row, '.number')}`),
    blame: text(part, '.blame'),
    totals: text(part, '.totals b'),
  };
}

const includes = (text, part) => assert.ok(text.includes(part), `the page lacks "${part}"`);
/// Other values are escaped or annotated.
const isPlain = (value) => /^[\w/.:,=-]*$/.test(value);

function assertSameList(shown, expected, { hasMore, hasNewer }) {
  const start = hasNewer ? expected.indexOf(shown[0]) : 0;
  assert.deepEqual(shown, expected.slice(start, hasMore ? start + shown.length : undefined));
}

function assertSameDifferences(shown, rows) {
  if (!shown.hasMore) assert.equal(shown.differences.length, rows.length);
  const byPath = new Map(rows.map((row) => [row.path, row]));
  for (const { path, value } of shown.differences) {
    assert.ok(byPath.has(path), `${path} does not differ`);
    const { old_value: before, new_value: after } = byPath.get(path);
    if (after && after !== before && isPlain(after)) assert.equal(value, after, path);
  }
}

export const checks = {
  log(shown, rows) {
    const seqs = rows.map((row) => row.seq);
    if (shown.isCollapsed || shown.text.includes('Failed attempts and races')) {
      // These views rearrange the changes, and the chart adds their causes.
      const causes = rows.flatMap((row) => [
        row.conflicts_with,
        ...(row.transaction?.overwrites ?? []),
        ...(row.races ?? []),
      ]);
      const known = [...seqs, ...causes.map((cause) => cause?.seq)];
      const listed = shown.isCollapsed ? shown.changes.map(({ seq }) => Number(seq.slice(1))) : [];
      for (const seq of [...shown.marks, ...listed.filter(Boolean)])
        assert.ok(known.includes(seq), `the command lacks #${seq}`);
      return assert.equal(shown.marks.length + listed.length > 0, seqs.some(Boolean));
    }
    const labels = seqs.map((seq) => (seq ? `#${seq}` : ''));
    assertSameList(
      shown.changes.map(({ seq }) => seq),
      labels,
      shown,
    );
    for (const { seq, text } of shown.changes) {
      const candidates = rows.filter((row, i) => labels[i] === seq && row.op !== 'perms');
      if (candidates.length === 1) includes(text, candidates[0].description ?? '');
    }
  },
  show(shown, [row]) {
    if (!row) return assert.doesNotMatch(shown.text, /Author/);
    if (row.op !== 'perms') includes(shown.text, row.description);
    assertSameDifferences(shown, row.changes ?? []);
  },
  diff(shown, rows) {
    assert.equal(parseInt(shown.totals?.replace(',', '') ?? '0', 10), rows.length);
    assertSameDifferences(shown, rows);
  },
  ls(shown, rows) {
    const open = new Set([
      '',
      ...shown.nodes.filter((node) => node.isOpen).map(({ path }) => path),
    ]);
    const expected = rows.filter(({ path }) => open.has(path.replace(/\/[^/]*$/, '')));
    const paths = (nodes) => nodes.map(({ path }) => path).sort();
    if (!shown.hasMore) assert.deepEqual(paths(shown.nodes), paths(expected));
    const values = new Map(rows.map((row) => [row.path, row.value]));
    for (const { path, value } of shown.nodes)
      if (isPlain(values.get(path))) assert.equal(value, values.get(path), path);
  },
  blame(shown, [row]) {
    if (!row) return assert.equal(shown.blame, null);
    includes(shown.blame, row.seq === null ? 'history lacks' : `#${row.seq} by ${row.author}`);
  },
  vms(shown, rows) {
    const labels = rows.filter((row) => 'domid' in row).map((row) => `dom${row.domid}`);
    const hasMore = shown.selectedCount.endsWith('+');
    if (!hasMore) assert.equal(Number(shown.selectedCount), labels.length);
    // The chart renders only the lanes near the viewport.
    assertSameList(shown.vms, labels, {
      hasMore: hasMore || shown.isChart,
      hasNewer: shown.isChart && shown.vms.length > 0,
    });
  },
  why(shown, [row]) {
    if (!row) return assert.doesNotMatch(shown.text, /Browse nodes/);
    includes(shown.text, row.summary);
    for (const { message } of [...row.notes, ...row.findings.slice(1)])
      includes(shown.text, message);
  },
  top(shown, rows) {
    const count = (row) => row.change_count.toLocaleString('en');
    assert.deepEqual(
      shown.counts,
      rows.map((row) => `${row[row.group_by]} ${count(row)}`),
    );
  },
};
