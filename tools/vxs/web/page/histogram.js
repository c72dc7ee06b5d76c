// The activity histogram of the Log view. Clicking a bar or dragging across bars selects a time
// range.
import { useQuery } from './client.js';
import { useSize } from './gestures.js';
import { toPercent } from './lanes.js';
import { html, useRef, useState } from './preact.js';
import { navigate, urlWith } from './route.js';
import { formatDateTime, formatDuration, formatTimestamp, parseTime, ticks } from './time.js';
import { classes, formatCount } from './widgets.js';

/// In milliseconds. The end of an interval is exclusive, but that of a range is not.
const microsecond = 0.001;

export function Histogram({
  route: {
    fields: { since, until },
  },
}) {
  const { rows } = useQuery(
    'top',
    { grouping: 'time', since, until, intervals: innerWidth > 900 ? 120 : 40 },
    { isBackground: true, keepsRows: true },
  );
  const [selection, setSelection] = useState(null); // {anchor, head}, as indices into `rows`.
  const element = useRef();
  const size = useSize(element);
  const range = { from: parseTime(rows[0]?.start_time), to: parseTime(rows.at(-1)?.end_time) };
  if (!(range.to > range.from)) return null;
  const peak = Math.max(...rows.map((row) => row.commit_count));
  const total = rows.reduce((sum, row) => sum + row.commit_count, 0);
  const [first, last] = selection ? [selection.anchor, selection.head].sort((a, b) => a - b) : [];
  const indexAt = (event) => {
    const { left, width } = element.current.getBoundingClientRect();
    return Math.min(
      Math.max(Math.floor(((event.clientX - left) / width) * rows.length), 0),
      rows.length - 1,
    );
  };
  const apply = (...indices) => {
    setSelection(null);
    navigate(
      urlWith({
        since: rows[Math.min(...indices)].start_time,
        until: formatTimestamp(parseTime(rows[Math.max(...indices)].end_time) - microsecond),
      }),
    );
  };
  const onPointerDown = (event) => {
    if (event.button !== 0) return;
    element.current.setPointerCapture(event.pointerId);
    setSelection({ anchor: indexAt(event), head: indexAt(event) });
  };
  const onKeyDown = (event) => {
    if (event.key === 'Enter' && selection) return apply(first, last);
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!step) return;
    const head = Math.min(Math.max((selection?.head ?? rows.length) + step, 0), rows.length - 1);
    setSelection({ anchor: event.shiftKey ? (selection?.anchor ?? head) : head, head });
  };
  // A square-root scale keeps a single change visible next to a flood.
  return html`
    <figure class="histogram">
      <figcaption>
        <b>${formatCount(total, 'commit')}</b>
        ${` by all writers, ${formatDuration((range.to - range.from) / rows.length)} per bar.`}
        <span class="hint">Click or drag to select a time range.</span>
      </figcaption>
      <div
        class="columns"
        ref=${element}
        tabindex="0"
        role="group"
        aria-label="Activity. Select a range with the arrow keys, Shift and Enter."
        onPointerDown=${onPointerDown}
        onKeyDown=${onKeyDown}
        onBlur=${() => setSelection(null)}
        onPointerCancel=${() => setSelection(null)}
        onPointerMove=${(event) =>
          event.buttons === 1 && selection && setSelection({ ...selection, head: indexAt(event) })}
        onPointerUp=${(event) => selection && apply(selection.anchor, indexAt(event))}
      >
        ${rows.map(
          (row, i) => html`
            <span
              class=${classes(i >= first && i <= last && 'selected')}
              title=${
                `${formatDateTime(parseTime(row.start_time))}: ` +
                `${formatCount(row.commit_count, 'commit')}`
              }
            >
              ${
                row.commit_count > 0 &&
                html`<i style=${{ height: `${100 * Math.sqrt(row.commit_count / peak)}%` }} />`
              }
            </span>
          `,
        )}
      </div>
      <div class="ticks">
        ${ticks(range, size.width).map(
          ({ at, text }) => html`
            <span style=${{ left: `${toPercent(range, at)}%` }}>${text}</span>
          `,
        )}
      </div>
    </figure>
  `;
}
