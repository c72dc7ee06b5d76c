// The Timeline view and start page: one lane for each domain instance and each of its devices. Only
// lanes near the viewport are rendered, because a host can have thousands of instances.
import { formatNodeCount, Placeholder } from './changes.js';
import { useHasPainted, useQuery } from './client.js';
import { defaultRange, deviceBars, instanceBar, instanceKey, placeAnnotation, toPercent, vmLabel } from './lanes.js';
import { html, useEffect, useMemo, useRef, useState } from './preact.js';
import { routeUrl } from './route.js';
import { formatTime, ticks } from './time.js';
import { VmPanel } from './vm_panel.js';

const vmHeight = 24;
const deviceHeight = 18;
const gap = 8;

const filters = {
  __proto__: null, // The keys are looked up with untrusted input from the URL.
  '': { name: 'All', matches: () => true },
  failed: { name: 'Failed', matches: (instance) => !instance.healthy },
  existing: { name: 'Existing', matches: (instance) => instance.exists },
  orphans: { name: 'Orphaned nodes', matches: (instance) => instance.orphaned_paths.length > 0 },
};

const legend = { starting: 'starting', connected: 'connected', failed: 'failed', 'not-reached': 'not reached' };

const Bars = ({ bars }) =>
  bars.map((bar) => html`<i class=${`bar ${bar.kind}`} style=${{ left: `${bar.left}%`, width: `${bar.width}%` }} />`);

function Annotation({ bars, children }) {
  const placement = placeAnnotation(bars);
  return placement && html`<span class=${`annotation ${placement.kind}`} style=${placement.style}>${children}</span>`;
}

function DeviceLane({ instance, device, range, route }) {
  const { name } = device;
  const bars = deviceBars(range, instance, device);
  const isCause = instance.cause?.device === name;
  const hasFailed = device.outcome === 'failed';
  const isOpen = route.fields.vm === instanceKey(instance) && route.fields.device === name;
  return html`<a
    data-row
    class=${`lane device ${isOpen ? 'open' : ''}`}
    href=${routeUrl('timeline', { show: route.fields.show, vm: instanceKey(instance), device: name })}
  >
    <span class=${`label ${hasFailed ? 'bad' : ''}`}>${hasFailed && '▲ '}${name}</span>
    <span class="track">
      <${Bars} bars=${bars} />
      ${isCause && html`<${Annotation} bars=${bars}>${instance.cause.message}<//>`}
    </span>
  </a>`;
}

/// Summarises an instance's state, VM-level failure, orphaned nodes and peak write rate.
function describeInstance(instance, writer) {
  const orphans = instance.orphaned_paths.length > 0 ? `${formatNodeCount(instance.orphaned_paths.length)} orphaned` : '';
  const writeRate = writer ? `peak ${writer.peak_per_second} writes/s` : '';
  const cause = instance.cause && !instance.cause.device ? instance.cause.message : '';
  return [instance.state_description, cause, orphans, writeRate].filter(Boolean).join(', ');
}

function InstanceLanes({ instance, isVisible, top, range, route, writer }) {
  // Render an empty placeholder. Otherwise Preact would move the following elements, and a moved
  // element loses the focus.
  if (!isVisible) return html`<section class="instance" />`;
  const key = instanceKey(instance);
  const isOpen = route.fields.vm === key && !route.fields.device;
  const bars = [instanceBar(range, instance)].filter(Boolean);
  const remarks = describeInstance(instance, writer);
  const crash = instance.shutdown_reason === 'crash' ? Date.parse(instance.shutdown_time) : NaN;
  return html`<section class="instance" style=${{ top: `${top}px` }}>
    <a
      data-row
      class=${`lane vm ${isOpen ? 'open' : ''}`}
      href=${routeUrl('timeline', { show: route.fields.show, vm: key })}
    >
      <span class="label" title=${vmLabel(instance)}><b>${instance.vm || vmLabel(instance)}</b> <small>${instance.vm && `(dom${instance.domid})`}</small></span>
      <span class="track">
        <${Bars} bars=${bars} />
        ${crash >= range.from && crash <= range.to && html`<i class="crash" style=${{ left: `${toPercent(range, crash)}%` }} />`}
        ${remarks && html`<${Annotation} bars=${bars}>${remarks}<//>`}
      </span>
    </a>
    ${instance.devices.map((device) => html`<${DeviceLane}
      key=${`${device.class} ${device.id}`} instance=${instance} device=${device} range=${range} route=${route} />`)}
  </section>`;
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
    const update = () =>
      setViewport({ top: element.current.scrollTop, height: element.current.clientHeight, width: element.current.clientWidth });
    const observer = new ResizeObserver(update);
    observer.observe(element.current);
    element.current.addEventListener('scroll', update, { passive: true });
    return () => observer.disconnect();
  }, []);
  return viewport;
}

/// Manages the displayed time range, which follows `initialRange` until the user zooms or pans.
/// Ctrl+wheel, + and - zoom; Shift+wheel and the arrow keys pan.
function useRange(initialRange, element) {
  const [customRange, setCustomRange] = useState(null);
  const range = customRange ?? initialRange;
  const latest = useRef();
  latest.current = range;
  const zoom = (factor, at = 0.5) => {
    const { from, to: end } = latest.current;
    const span = Math.min(Math.max((end - from) * factor, 10), 3.2e11);
    const anchor = from + (end - from) * at;
    setCustomRange({ from: anchor - span * at, to: anchor + span * (1 - at) });
  };
  const pan = (fraction) => {
    const { from, to: end } = latest.current;
    setCustomRange({ from: from + (end - from) * fraction, to: end + (end - from) * fraction });
  };
  useEffect(() => {
    const onWheel = (event) => {
      if (!event.ctrlKey && !event.metaKey && !event.shiftKey) return;
      event.preventDefault();
      const track = element.current.querySelector('.ticks').getBoundingClientRect();
      if (event.shiftKey) return pan((event.deltaY || event.deltaX) / 1000);
      zoom(event.deltaY > 0 ? 1.25 : 0.8, Math.min(1, Math.max(0, (event.clientX - track.left) / track.width)));
    };
    const onKeyDown = (event) => {
      if (event.target.matches('input, select') || event.ctrlKey || event.metaKey || event.altKey) return;
      const keys = { '+': () => zoom(0.5), '=': () => zoom(0.5), '-': () => zoom(2), 0: () => setCustomRange(null),
        ArrowLeft: () => pan(-0.25), ArrowRight: () => pan(0.25) };
      keys[event.key]?.();
    };
    element.current.addEventListener('wheel', onWheel, { passive: false });
    addEventListener('keydown', onKeyDown);
    return () => removeEventListener('keydown', onKeyDown);
  }, []);
  return { range, zoom, reset: () => setCustomRange(null) };
}

const axisTicks = (range, width) => ticks(range.from, range.to, Math.max(3, Math.floor(width / 110)));

/// Draws the time labels and, below them, the conflict markers. Where markers would overlap, only
/// the first is drawn.
function Axis({ range, width, conflicts }) {
  const fits = ({ at, text }) => ((100 - toPercent(range, at)) * width) / 100 > 7 * text.length;
  let nextFree = -Infinity;
  return html`<div class=${`axis ${conflicts.length > 0 ? 'has-conflicts' : ''}`}><div class="ticks">
    ${axisTicks(range, width).filter(fits).map(({ at, text }) => html`<span
      key=${at} style=${{ left: `${toPercent(range, at)}%` }}>${text}</span>`)}
    ${conflicts.map(({ row, at }) => {
      if (at < nextFree) return null;
      nextFree = at + 15_000 / width;
      return html`<a key=${row.commit} class="conflict" style=${{ left: `${at}%` }} href=${routeUrl('conflicts', { conflict: row.seq })}
        title=${`${formatTime(Date.parse(row.time))}: transaction conflict (${row.author})`}>✕ EAGAIN ${row.author}</a>`;
    })}
  </div></div>`;
}

/// Draws the ticks and conflicts of the axis as vertical lines behind the lanes.
const Grid = ({ range, width, conflicts }) => html`<div class="grid">
  ${axisTicks(range, width).map(({ at }) => html`<i
    key=${at} style=${{ left: `${toPercent(range, at)}%` }} />`)}
  ${conflicts.map(({ row, at }) => html`<i key=${row.commit} class="conflict" style=${{ left: `${at}%` }} />`)}
</div>`;

function Toolbar({ instances, hasMore, route, zoom, reset }) {
  return html`<div class="toolbar">
    <nav aria-label="Filter VMs">
      ${Object.entries(filters).map(([key, filter]) => html`<a
        class=${(route.fields.show ?? '') === key ? 'selected' : ''} href=${routeUrl('timeline', { ...route.fields, show: key })}>
        ${filter.name} <small>${instances.filter(filter.matches).length}${hasMore && '+'}</small></a>`)}
    </nav>
    <span class="legend">
      ${Object.entries(legend).map(([kind, text]) => html`<span><i class=${`bar ${kind}`} />${text}</span>`)}
    </span>
    <span class="zoom">
      <button onClick=${() => zoom(2)} title="Zoom out (-)" aria-label="Zoom out">−</button>
      <button onClick=${() => zoom(0.5)} title="Zoom in (+)" aria-label="Zoom in">+</button>
      <button onClick=${reset} title="Reset zoom (0)">Fit</button>
    </span>
  </div>`;
}

export function Timeline({ route, conflicts }) {
  const [limit, setLimit] = useState(40);
  const { rows: instances, error, isComplete } = useQuery('vms', { limit });
  const { rows: writers } = useQuery(useHasPainted() ? 'top' : null, { limit: 50 });
  const element = useRef();
  const viewport = useViewport(element);
  const initialRange = useMemo(() => (instances.length > 0 ? defaultRange(instances) : { from: Date.now() - 60_000, to: Date.now() }), [instances]);
  const { range, zoom, reset } = useRange(initialRange, element);
  const shown = instances.filter((filters[route.fields.show] ?? filters['']).matches);
  const { tops, height } = useMemo(() => computeLayout(shown), [instances, route.fields.show]);
  const busyWriters = new Map(writers.filter((row) => row.peak_per_second >= 10).map((row) => [row.author, row]));
  const selected = instances.find((instance) => instanceKey(instance) === route.fields.vm);
  const hasMore = isComplete && instances.length === limit;
  useEffect(() => {
    if (hasMore && viewport.top + 2 * viewport.height > height) setLimit(3 * limit);
  }, [hasMore, viewport, height]);
  const isLoaded = selected !== undefined;
  useEffect(() => {
    // A link from another view can select a VM that is outside the viewport.
    const top = tops[shown.indexOf(selected)];
    const { scrollTop, clientHeight } = element.current;
    if (top < scrollTop || top > scrollTop + clientHeight - 200) element.current.scrollTop = top - 20;
  }, [route.fields.vm, isLoaded]);
  const isVisible = (i) => tops[i] < viewport.top + viewport.height + 600 && (tops[i + 1] ?? height) > viewport.top - 600;
  const width = Math.max(100, viewport.width - (viewport.width > 700 ? 190 : 130));
  const failures = conflicts.rows
    .map((row) => ({ row, at: toPercent(range, Date.parse(row.time)) }))
    .filter(({ at }) => at > 0 && at < 100)
    .slice(0, 200)
    .reverse();
  return html`
    <div class="view timeline" ref=${element}>
      <${Toolbar} instances=${instances} hasMore=${hasMore || !isComplete} route=${route} zoom=${zoom} reset=${reset} />
      <${Axis} range=${range} width=${width} conflicts=${failures} />
      ${shown.length === 0 && html`<${Placeholder} error=${error} isComplete=${isComplete && !hasMore}
        emptyText=${instances.length === 0 ? 'No VMs yet. New VMs appear here automatically.' : 'No VMs match this filter.'} />`}
      <div class="lanes" style=${{ height: `${height}px` }}>
        ${shown.length > 0 && html`<${Grid} range=${range} width=${width} conflicts=${failures} />`}
        ${shown.map((instance, i) => html`<${InstanceLanes}
          key=${instanceKey(instance)} isVisible=${isVisible(i)} instance=${instance} top=${tops[i]} range=${range} route=${route}
          writer=${busyWriters.get(vmLabel(instance))} />`)}
      </div>
    </div>
    ${route.fields.vm && html`<${VmPanel}
      key=${route.fields.vm} vm=${route.fields.vm} device=${route.fields.device} route=${route}
      close=${routeUrl('timeline', { show: route.fields.show })} instances=${instances} orphanedPaths=${selected?.orphaned_paths} />`}
  `;
}
