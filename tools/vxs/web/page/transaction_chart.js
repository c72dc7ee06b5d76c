// The chart of the Transactions view: a lane for each client, a bar for each transaction, and
// arrows from a change to the transactions that it broke or that overwrote it. Only clients that
// are active in the visible range have a lane, because every run of xl or of a script is a new
// client.
import { useGestures, useKeys, useSize } from './gestures.js';
import { toPercent } from './lanes.js';
import { html, useEffect, useMemo, useRef, useState } from './preact.js';
import { collisionsOf, describeOutcome, kinds, nameRace } from './races.js';
import { navigate, urlWith } from './route.js';
import { formatDate, formatDuration, formatMicroseconds, parseTime } from './time.js';
import {
  assignLanes,
  causesOf,
  extentOf,
  orderTicks,
  pauseLength,
  placeMarks,
  rangeAround,
  relatedTo,
  rowHeight,
  timeTicks,
} from './transaction_layout.js';
import { parseVmLabel } from './vms.js';
import { classes } from './widgets.js';

/// Returns the visible range and the functions that change it. The range follows `focus` until the
/// user moves it, and again after each selection. It is stored relative to a mark, because loading
/// more changes shifts the order axis.
function useRange(marks, focus, selection, width, isTimeAxis) {
  const [moved, setMoved] = useState(null);
  const key = `${selection} ${isTimeAxis}`;
  if (moved && moved.key !== key) setMoved(null);
  const origin = moved?.key === key && marks.get(moved.seq);
  const fitted = useMemo(() => rangeAround(marks, focus, width, isTimeAxis), [marks, focus, width]);
  const bounds = useMemo(() => extentOf([...marks.values()]), [marks]);
  const from = origin ? origin.to + moved.offset : fitted.from;
  const length = origin ? moved.length : fitted.to - fitted.from;
  const show = (start, span) => {
    const offset =
      Math.min(Math.max(start, bounds.from - 0.9 * span), bounds.to - 0.1 * span) - focus.to;
    setMoved({ key, seq: focus.row.seq, offset, length: span });
  };
  return {
    bounds,
    range: { from, to: from + length },
    zoom(factor, anchor = 0.5) {
      const span = Math.min(
        Math.max(length * factor, isTimeAxis ? 0.05 : 100),
        Math.max(2 * (bounds.to - bounds.from), width),
      );
      show(from + (length - span) * anchor, span);
    },
    pan: (fraction) => show(from + length * fraction, length),
    centre: (at) => show(at - length / 2, length),
    reset: () => setMoved(null),
  };
}

/// Shows all loaded changes and the visible range. A click or a drag moves the range.
function Minimap({ marks, controls: { bounds, range, centre } }) {
  const whole = { from: bounds.from, to: Math.max(bounds.to, bounds.from + 0.001) };
  const paths = useMemo(
    () =>
      Object.keys(kinds).map((kind) => {
        const top = { change: 7, watch: 7, unwatch: 7, committed: 5 }[kind] ?? 1;
        const lines = [...marks.values()]
          .filter((mark) => mark.kind === kind)
          .map((mark) => `M${toPercent(whole, mark.to)} ${top}V10`);
        return html`<path class=${`is-${kind}`} d=${lines.join('')} />`;
      }),
    [marks],
  );
  const move = (event) => {
    if (event.buttons !== 1) return;
    const { left, width } = event.currentTarget.getBoundingClientRect();
    event.currentTarget.setPointerCapture(event.pointerId);
    centre(whole.from + ((event.clientX - left) / width) * (whole.to - whole.from));
  };
  const left = toPercent(whole, range.from);
  return html`
    <svg class="minimap" viewBox="0 0 100 10" preserveAspectRatio="none" aria-hidden="true"
      onPointerDown=${move} onPointerMove=${move}>
      <rect x=${left} width=${Math.max(0.3, toPercent(whole, range.to) - left)} height="10" />
      ${paths}
    </svg>
  `;
}

/// `x` converts a position on the axis to pixels.
function Mark({ mark, place: { y, next }, x, width, isSelected, isRelated }) {
  const { row, kind, client } = mark;
  const { transaction } = row;
  const right = Math.min(x(mark.to), width + 8);
  const left = Math.min(Math.max(x(mark.from), -4), right - 4);
  const vm = parseVmLabel(row.vm_label)?.name;
  const caption =
    vm && row.vm_label !== client && !row.description.includes(vm)
      ? `${vm}: ${row.description}`
      : row.description;
  const duration =
    transaction &&
    (mark.startTime ? formatMicroseconds(transaction.duration_us) : 'start time not recorded');
  const title = [
    `#${row.seq} ${caption}`,
    `by ${client}`,
    describeOutcome(row),
    ...(row.races ?? []).map(nameRace),
    duration,
  ]
    .filter(Boolean)
    .join('; ');
  const room =
    next?.row.transaction?.retry_of_seq === row.seq
      ? 0
      : (next ? x(next.from) : width) - right - 18;
  const isSymbol = !transaction && kind !== 'change';
  const isCaptionInside = right - left - 60 > Math.max(room, 50);
  return html`
    <a
      class=${classes(
        'mark',
        `is-${kind}`,
        transaction && !mark.startTime && 'no-start',
        isSymbol && 'symbol',
        isRelated && 'related',
      )}
      data-seq=${row.seq}
      href=${urlWith({ change: row.seq })}
      title=${title}
      aria-label=${title}
      aria-current=${isSelected ? 'true' : null}
      style=${transaction ? { top: y, left, width: right - left } : { top: y, left: right }}
    >
      ${(isSymbol || right - left > 14) && kinds[kind][0]}
      ${right - left > 18 + 7 * `#${row.seq}`.length && ` #${row.seq}`}
      ${isCaptionInside && ` ${caption}`}
    </a>
    ${
      !isCaptionInside &&
      room > 70 &&
      html`
        <span class=${classes('caption', isRelated && 'related')} aria-hidden="true"
          style=${{ top: y, left: right + 10, maxWidth: room }}>
          ${caption}
        </span>
      `
    }
  `;
}

/// An arrow ends where the transaction ended, because the collision took effect at that moment.
function Arrows({ marks, places, x, related }) {
  const clamp = (at) => Math.min(Math.max(x(at), -1e5), 1e5);
  return html`
    <svg class="arrows" aria-hidden="true">
      ${[...places].map(([mark, { y }]) => {
        const previous = marks.get(mark.row.transaction?.retry_of_seq);
        return html`
          <g class=${classes(`is-${mark.kind}`, related.size > 1 && !related.has(mark) && 'faded')}>
            ${
              previous &&
              html`
                <path
                  class="retry"
                  d=${
                    `M${clamp(previous.to)} ${places.get(previous)?.y ?? y}` +
                    `L${clamp(mark.from)} ${y}`
                  }
                />
              `
            }
            ${causesOf(marks, mark)
              .filter((cause) => places.has(cause))
              .map((cause) => {
                const sign = Math.sign(y - places.get(cause).y) || 1;
                const [x1, y1, y2] = [clamp(cause.to), places.get(cause).y, y - 15 * sign];
                const x2 = mark.row.transaction ? Math.max(x1, clamp(mark.to) - 3) : clamp(mark.to);
                return html`
                  <path
                    class="arrow"
                    data-from=${cause.row.seq}
                    data-to=${mark.row.seq}
                    d=${`M${x1} ${y1}C${x1} ${y2 - 2 * sign} ${x2} ${y2 - 12 * sign} ${x2} ${y2}`}
                  />
                  <path class="head" d=${`M${x2 - 4} ${y2 - sign}h8l-4 ${7 * sign}z`} />
                `;
              })}
          </g>
        `;
      })}
    </svg>
  `;
}

/// Shows where the order axis skips a long time.
const Pauses = ({ pauses, x }) =>
  pauses.map(({ at, length }) => {
    const width = x(at + pauseLength) - x(at);
    return html`
      <span class="pause" style=${{ left: x(at), width }}>
        ${width > 10 && `${formatDuration(length)} later`}
      </span>
    `;
  });

const Toolbar = ({ isTimeAxis, hasTimes, controls: { zoom, reset } }) => html`
  <div class="toolbar">
    ${
      hasTimes &&
      html`
        <nav aria-label="Axis">
          ${[
            ['', 'Order'],
            ['time', 'Time'],
          ].map(
            ([axis, name]) => html`
              <a class=${classes(isTimeAxis === (axis === 'time') && 'selected')}
                href=${urlWith({ axis })}>
                ${name}
              </a>
            `,
          )}
        </nav>
      `
    }
    <span class="legend scale">
      ${
        isTimeAxis
          ? 'Lengths are durations.'
          : 'Events are in recorded order. Lengths are not durations.'
      }
    </span>
    <span class="zoom">
      <button onClick=${() => zoom(2)} title="Zoom out (-)" aria-label="Zoom out">−</button>
      <button onClick=${() => zoom(0.5)} title="Zoom in (+)" aria-label="Zoom in">+</button>
      <button onClick=${reset} title="Fit the selection (0)">Fit</button>
    </span>
  </div>
`;

const legend = {
  change: 'change',
  committed: 'committed',
  conflict: 'conflict',
  overwrite: 'overwrite',
  aborted: 'not applied',
};

/// These kinds are in the legend only while they are visible.
const rareKinds = ['suspicion', 'rejected', 'omitted', 'watch', 'unwatch'];

const Legend = ({ visible }) => html`
  <p class="legend">
    ${Object.entries(legend).map(
      ([kind, text]) => html`
        <span><i class=${`mark is-${kind}`}>${kinds[kind][0]}</i>${text}</span>
      `,
    )}
    ${rareKinds
      .filter((kind) => visible.some((mark) => mark.kind === kind))
      .map(
        (kind) => html`
        <span>
          <i class=${`mark symbol is-${kind}`}>${kinds[kind][0]}</i>
            ${kinds[kind][1].toLowerCase()}
        </span>
      `,
      )}
    <span><i class="retry" />retry (inferred)</span>
    ${
      visible.some((mark) => mark.row.transaction && !mark.startTime) &&
      html`
        <span><i class="mark is-committed no-start" />start not recorded; it may be earlier</span>
      `
    }
  </p>
`;

/// Selects the transaction or race before or after `focus`, or `focus` if nothing is selected.
function step(all, focus, selected, direction) {
  const candidates = all.filter(
    (mark) =>
      (mark.row.transaction || mark.row.races?.length > 0) &&
      (direction * (mark.row.seq - focus.row.seq) > 0 || (mark === focus && !selected)),
  );
  const target = candidates.at(direction > 0 ? 0 : -1);
  if (target) navigate(urlWith({ change: target.row.seq }));
}

/// `rows` must contain a change with a sequence number. `older` and `newer` are the buttons that
/// load more.
export function TransactionChart({ rows, selectedSeq, axis, older, newer }) {
  const hasTimes = rows.some((row) => row.seq && parseTime(row.time) > 0);
  const isTimeAxis = hasTimes && axis === 'time';
  const marks = useMemo(() => placeMarks(rows, isTimeAxis), [rows, isTimeAxis]);
  const all = [...marks.values()];
  const selected = marks.get(selectedSeq);
  const focus =
    selected ??
    all.findLast(({ row, kind }) => kind === 'suspicion' || collisionsOf(row).length > 0) ??
    all.findLast(({ row }) => row.transaction) ??
    all.at(-1);
  const related = useMemo(
    () => new Set(selected ? relatedTo(marks, selected) : []),
    [marks, selected],
  );
  const [scroller, plot] = [useRef(), useRef()];
  const width = Math.max(100, useSize(plot).width);
  const controls = useRange(marks, focus, selectedSeq, width, isTimeAxis);
  const { range } = controls;
  const x = (at) => (width * (at - range.from)) / (range.to - range.from);
  const visible = all.filter((mark) => mark.to >= range.from && mark.from <= range.to);
  // A cause keeps its lane while it is out of view, so that its arrow has an origin.
  const drawn = new Set([...visible, ...visible.flatMap((mark) => causesOf(marks, mark))]);
  const clients = [...new Set(all.map((mark) => mark.client))];
  const { lanes, places, height } = assignLanes(drawn, clients, related, useSize(scroller).height);
  const pauses = all
    .flatMap((mark) => mark.pauses)
    .filter(({ at }) => at > range.from && at < range.to);
  const tickList = isTimeAxis ? timeTicks(range, width) : orderTicks(visible, pauses, range, width);
  useKeys({ n: () => step(all, focus, selected, 1), p: () => step(all, focus, selected, -1) });
  useEffect(() => {
    if (places.has(focus))
      scroller.current.scrollTop =
        places.get(focus).y + 2 * rowHeight - scroller.current.clientHeight;
  }, [selected?.row.seq, width]);
  return html`
    <section class="transaction-chart" aria-label="Transactions by client">
      <${Toolbar} isTimeAxis=${isTimeAxis} hasTimes=${hasTimes} controls=${controls} />
      ${
        visible.some((mark, i) => mark.to < visible[i - 1]?.to) &&
        html`
          <p class="note warning">
            These times disagree with the order of the changes. Use the Order axis.
          </p>
        `
      }
      <div class="loaded">${older}<${Minimap} marks=${marks} controls=${controls} />${newer}</div>
      <div class="axis">
        <span class="date">
          ${formatDate(isTimeAxis ? range.from : parseTime(visible[0]?.row.time))}
        </span>
        <div class="ticks">
          ${tickList.map(({ at, text }) => html`<span style=${{ left: x(at) }}>${text}</span>`)}
        </div>
      </div>
      <div class="clients" ref=${scroller}>
        ${lanes.map(
          (lane) => html`
            <div key=${lane.client} class=${classes('client', lane.isPreferred && 'related')}
              style=${{ height: lane.rows.length * rowHeight }}>
              <span title=${lane.client}>${lane.client}</span>
            </div>
          `,
        )}
        <div key="" class="marks" ref=${plot} style=${{ height }}
          ...${useGestures(controls, width, 0)}>
          <div class="grid">${tickList.map(({ at }) => html`<i style=${{ left: x(at) }} />`)}</div>
          <${Pauses} pauses=${pauses} x=${x} />
          <${Arrows} marks=${marks} places=${places} x=${x} related=${related} />
          ${
            visible.length === 0 &&
            html`<p class="placeholder">No loaded changes here. Zoom out, or press 0.</p>`
          }
          ${visible.map(
            (mark) => html`
              <${Mark} key=${mark.row.seq} mark=${mark} place=${places.get(mark)} x=${x}
                width=${width} isSelected=${mark === selected} isRelated=${related.has(mark)} />
            `,
          )}
        </div>
      </div>
      <${Legend} visible=${visible} />
    </section>
  `;
}
