// The chart of the Timeline view: one lane for each domain instance and each of its devices. Only
// lanes near the viewport are rendered, because a host can have thousands of instances.
import { useHasPainted, useQuery } from './client.js';
import { useGestures } from './gestures.js';
import {
  defaultRange,
  deviceBars,
  instanceBar,
  placeAnnotation,
  sideOf,
  toPercent,
} from './lanes.js';
import { html, useEffect, useMemo, useRef, useState } from './preact.js';
import { rangeFields } from './range.js';
import { navigate, routeUrl, urlWith, useDraftFields } from './route.js';
import { formatDate, formatTime, parseTime, parseTimestamp, ticks, zoneName } from './time.js';
import {
  displayedVerdict,
  instanceKey,
  isNoisyGuest,
  VerdictIcon,
  vmLabel,
  VmName,
  vmUrl,
} from './vms.js';
import { classes, formatCount } from './widgets.js';

const vmHeight = 24;
const deviceHeight = 18;
const gap = 8;
const maxAttempts = 200;
/// The part of the view's width that the labels and the margin take.
const marginWidth = 216;

const legend = {
  starting: 'connecting',
  connected: 'connected',
  failed: 'failed',
  'not-reached': 'interrupted',
};

const Bars = ({ bars }) =>
  bars.map(
    (bar) => html`
      <i class=${`bar ${bar.kind}`} style=${{ left: `${bar.left}%`, width: `${bar.width}%` }} />
    `,
  );

/// Without bars, `side` is where they lie: 'earlier' or 'later'.
function Annotation({ bars, side, verdict, children }) {
  const placement = placeAnnotation(bars, side);
  return html`
    <span class=${classes('annotation', placement.kind, verdict)} style=${placement.style}>
      ${bars.length === 0 && (side === 'later' ? 'Later ▸ ' : '◂ Earlier: ')}${children}
    </span>
  `;
}

function DeviceLane({ instance, device, range, show }) {
  const { name } = device;
  const { cause } = instance;
  const bars = deviceBars(range, instance, device);
  const hasFailed = device.outcome === 'failed';
  const isCause = cause?.device === name;
  return html`
    <a data-row class="lane device" href=${vmUrl(instance, { show, device: name })}>
      <span class=${classes('label', hasFailed && 'bad')}>${hasFailed && '▲ '}${name}</span>
      <span class="track">
        <${Bars} bars=${bars} />
        ${
          (isCause || bars.length === 0) &&
          html`
            <${Annotation} bars=${bars} side=${sideOf(range, device)}
              verdict=${isCause && cause.verdict}>
              ${isCause ? cause.message : device.outcome.replace('_', ' ')}
            <//>
          `
        }
      </span>
    </a>
  `;
}

function InstanceLanes({ instance, isVisible, top, range, show, writer }) {
  // Render an empty placeholder. Otherwise Preact would move the following elements, and a moved
  // element loses the focus.
  if (!isVisible) return html`<section class="instance" />`;
  const bars = [instanceBar(range, instance)].filter(Boolean);
  // A cause is written on its device's bar if it has one, and otherwise here.
  const needsCause =
    instance.verdict !== 'healthy' &&
    !instance.devices.some((device) => device.name === instance.cause?.device);
  const remarks = [
    needsCause ? instance.summary : instance.state_description,
    instance.orphaned_paths.length > 0 &&
      `${formatCount(instance.orphaned_paths.length, 'node')} orphaned`,
    writer && `peak ${writer.peak_per_second} writes/s`,
  ]
    .filter(Boolean)
    .join(', ');
  const crash = instance.shutdown_reason === 'crash' ? parseTime(instance.shutdown_time) : NaN;
  return html`
    <section class="instance" style=${{ top: `${top}px` }}>
      <a data-row class="lane vm" href=${vmUrl(instance, { show })}>
        <span class="label" title=${vmLabel(instance)}>
          <${VerdictIcon} verdict=${displayedVerdict(instance)} />${' '}
          <${VmName} instance=${instance} />
        </span>
        <span class="track">
          <${Bars} bars=${bars} />
          ${
            crash >= range.from &&
            crash <= range.to &&
            html`<i class="crash" style=${{ left: `${toPercent(range, crash)}%` }} />`
          }
          ${
            remarks &&
            html`
              <${Annotation} bars=${bars} side=${sideOf(range, instance)}
                verdict=${needsCause && instance.verdict}>
                ${remarks}
              <//>
            `
          }
        </span>
      </a>
      ${instance.devices.map(
        (device) => html`
          <${DeviceLane} key=${`${device.class} ${device.id}`} instance=${instance} device=${device}
            range=${range} show=${show} />
        `,
      )}
    </section>
  `;
}

/// Returns the vertical offset of each instance and the total height, in pixels.
function computeLayout(instances) {
  let top = gap;
  const tops = instances.map((instance) => {
    const at = top;
    top += vmHeight + instance.devices.length * deviceHeight + gap;
    return at;
  });
  return { tops, height: top };
}

/// Tracks the scroll position and size of `element`.
function useViewport(element) {
  const [viewport, setViewport] = useState({ top: 0, height: 1200, width: 800 });
  useEffect(() => {
    const node = element.current; // A scroll event can arrive after the chart has been removed.
    const update = () =>
      setViewport({ top: node.scrollTop, height: node.clientHeight, width: node.clientWidth });
    const observer = new ResizeObserver(update);
    observer.observe(node);
    node.addEventListener('scroll', update, { passive: true });
    return () => observer.disconnect();
  }, []);
  return viewport;
}

/// Returns the displayed range and the functions that change it. Zooming and panning set the time
/// range of all views. `period` has the ends that vxs has resolved, and an open end is that of
/// `fallback`.
function useZoom(route, period, fallback) {
  const [draft, setDraft] = useDraftFields(route, 400);
  // A gesture sets timestamps, and must not wait for the server.
  const { since, until } = draft ?? route.fields;
  const selected = {
    from: since ? parseTimestamp(since) || parseTime(period?.start_time) : NaN,
    to: until ? parseTimestamp(until) || parseTime(period?.end_time) : NaN,
  };
  const to = Number.isFinite(selected.to)
    ? selected.to
    : Math.max(fallback.to, selected.from + 1000 || 0);
  const from = selected.from ? Math.min(selected.from, to - 1) : Math.min(fallback.from, to - 1000);
  const show = (start, span) => setDraft(rangeFields({ from: start, to: start + span }));
  return {
    range: { from, to },
    /// `anchor` is the fraction of the width that stays in place.
    zoom(factor, anchor = 0.5) {
      const span = Math.min(Math.max((to - from) * factor, 10), 3.2e11);
      show(from + (to - from - span) * anchor, span);
    },
    pan: (fraction) => show(from + (to - from) * fraction, to - from),
    reset() {
      setDraft(null);
      navigate(urlWith({ since: '', until: '' }));
    },
  };
}

/// Draws the date, the time labels and, below them, the conflict markers. Where markers would
/// overlap, only the first is drawn.
function Axis({ range, width, conflicts }) {
  let nextFree = -Infinity;
  return html`
    <div class=${classes('axis', conflicts.length > 0 && 'has-conflicts')}>
      <span class="date">${formatDate(range.from)} <small>${zoneName(range.from)}</small></span>
      <div class="ticks">
        ${ticks(range, width, false).map(
          ({ at, text }) => html`
            <span key=${at} style=${{ left: `${toPercent(range, at)}%` }}>${text}</span>
          `,
        )}
        ${conflicts.map(({ row, at }) => {
          if (at < nextFree) return null;
          nextFree = at + 15_000 / width;
          return html`
            <a key=${row.commit} class="conflict" style=${{ left: `${at}%` }}
              href=${routeUrl('transactions', { change: row.seq })}
              title=${`${formatTime(parseTime(row.time))}: transaction conflict (${row.author})`}>
              ✕ EAGAIN ${row.author}
            </a>
          `;
        })}
      </div>
    </div>
  `;
}

/// Draws the ticks and conflicts of the axis as vertical lines behind the lanes.
const Grid = ({ range, width, conflicts }) => html`
  <div class="grid">
    ${ticks(range, width, false).map(
      ({ at }) => html`<i key=${at} style=${{ left: `${toPercent(range, at)}%` }} />`,
    )}
    ${conflicts.map(
      ({ row, at }) => html`<i key=${row.commit} class="conflict" style=${{ left: `${at}%` }} />`,
    )}
  </div>
`;

/// `loadMore` loads older instances, and is null if there are none. The chart starts at the
/// instance with the key `revealedKey`, if that is set.
export function Chart(props) {
  const { instances, period, revealedKey, tabs, command, notes, placeholder, loadMore, route } =
    props;
  const { since, until } = route.fields;
  const { rows: attempts } = useQuery(
    useHasPainted() ? 'log' : null,
    { failed: 1, since, until, limit: maxAttempts },
    { keepsRows: true },
  );
  const { rows: writers } = useQuery(
    useHasPainted() ? 'top' : null,
    {
      grouping: 'clients',
      limit: 50,
    },
    { isLookup: true },
  );
  const busyWriters = new Map(writers.filter(isNoisyGuest).map((row) => [row.author, row]));
  const element = useRef();
  const viewport = useViewport(element);
  const width = Math.max(100, viewport.width - marginWidth);
  const controls = useZoom(
    route,
    period,
    useMemo(() => defaultRange(instances), [instances]),
  );
  const { range, zoom, reset } = controls;
  const { tops, height } = useMemo(() => computeLayout(instances), [instances]);
  useEffect(() => {
    if (viewport.top + 2 * viewport.height > height) loadMore?.();
  }, [loadMore === null, viewport, height]);
  useEffect(() => {
    const top = tops[instances.findIndex((instance) => instanceKey(instance) === revealedKey)];
    const { clientHeight } = element.current;
    if (top > clientHeight / 2) element.current.scrollTop = top - clientHeight / 3;
  }, []);
  const isVisible = (i) =>
    tops[i] < viewport.top + viewport.height + 600 && (tops[i + 1] ?? height) > viewport.top - 600;
  const markers = attempts
    .filter((row) => row.conflicts_with)
    .map((row) => ({ row, at: toPercent(range, parseTime(row.time)) }))
    .filter(({ at }) => at > 0 && at < 100)
    .reverse();
  return html`
    <div class="view timeline" ref=${element}>
      <div class="toolbar">
        ${tabs}
        <span class="legend">
          ${Object.entries(legend).map(
            ([kind, text]) => html`<span><i class=${`bar ${kind}`} />${text}</span>`,
          )}
          ${
            attempts.length === maxAttempts &&
            html`<span>Only the last ${maxAttempts} failed transactions are marked</span>`
          }
        </span>
        ${command}
        <span class="zoom">
          <button onClick=${() => zoom(2)} title="Zoom out (-)" aria-label="Zoom out">−</button>
          <button onClick=${() => zoom(0.5)} title="Zoom in (+)" aria-label="Zoom in">+</button>
          <button onClick=${reset} title="Reset the time range (0)">Fit</button>
        </span>
      </div>
      ${notes}
      <${Axis} range=${range} width=${width} conflicts=${markers} />
      ${placeholder}
      <div class="lanes" style=${{ height: `${height}px` }}
        ...${useGestures(controls, width, marginWidth)}>
        ${
          instances.length > 0 &&
          html`<${Grid} range=${range} width=${width} conflicts=${markers} />`
        }
        ${instances.map(
          (instance, i) => html`
            <${InstanceLanes} key=${instanceKey(instance)} isVisible=${isVisible(i)}
              instance=${instance} top=${tops[i]} range=${range} show=${route.fields.show}
              writer=${busyWriters.get(vmLabel(instance))} />
          `,
        )}
      </div>
    </div>
  `;
}
