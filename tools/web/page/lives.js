// The start page: each VM's life and that of its devices on one line of time. Only what is seen is in the
// document, because a host may have thousands of lives.
import { nodes, Said } from './changes.js';
import { useAnswer, useIsDrawn } from './client.js';
import { barOfLife, barsOf, keyOf, labelOf, place, placeText, usualRange } from './lanes.js';
import { Life } from './life.js';
import { html, useEffect, useMemo, useRef, useState } from './preact.js';
import { to } from './route.js';
import { clock, ticks } from './time.js';

const vmHeight = 24;
const deviceHeight = 18;
const gap = 8;

const filters = {
  __proto__: null, // an address may name anything
  '': { name: 'All', has: () => true },
  failed: { name: 'Failed', has: (life) => !life.healthy },
  existing: { name: 'Existing', has: (life) => life.exists },
  orphans: { name: 'Orphaned nodes', has: (life) => life.orphaned_paths.length > 0 },
};

const legend = { starting: 'starting', connected: 'connected', failed: 'failed', stopped: 'not reached' };

const Bars = ({ bars }) =>
  bars.map((bar) => html`<i class=${`bar ${bar.kind}`} style=${{ left: `${bar.left}%`, width: `${bar.width}%` }} />`);

function Text({ bars, children }) {
  const where = placeText(bars);
  return where && html`<span class=${`said ${where.kind}`} style=${where.style}>${children}</span>`;
}

function DeviceLane({ life, device, range, route }) {
  const { name } = device;
  const bars = barsOf(range, life, device);
  const isCause = life.cause?.device === name;
  const hasFailed = device.outcome === 'failed';
  const isOpen = route.fields.vm === keyOf(life) && route.fields.device === name;
  return html`<a
    data-row
    class=${`lane device ${isOpen ? 'open' : ''}`}
    href=${to('timeline', { show: route.fields.show, vm: keyOf(life), device: name })}
  >
    <span class=${`names ${hasFailed ? 'bad' : ''}`}>${hasFailed && '▲ '}${name}</span>
    <span class="track">
      <${Bars} bars=${bars} />
      ${isCause && html`<${Text} bars=${bars}>${life.cause.message}<//>`}
    </span>
  </a>`;
}

/// How it ended, what it left, and that it writes very often.
function remarksOf(life, writer) {
  const left = life.orphaned_paths.length > 0 ? `${nodes(life.orphaned_paths.length)} orphaned` : '';
  const noise = writer ? `peak ${writer.peak_per_second} writes/s` : '';
  const cause = life.cause && !life.cause.device ? life.cause.message : '';
  return [life.state_description, cause, left, noise].filter(Boolean).join(', ');
}

function LifeLanes({ life, isSeen, top, range, route, writer }) {
  // It keeps its place, because Preact would move those behind it, and what is moved loses the focus.
  if (!isSeen) return html`<section class="life" />`;
  const key = keyOf(life);
  const isOpen = route.fields.vm === key && !route.fields.device;
  const bars = [barOfLife(range, life)].filter(Boolean);
  const remarks = remarksOf(life, writer);
  const crash = life.shutdown_reason === 'crash' ? Date.parse(life.shutdown_time) : NaN;
  return html`<section class="life" style=${{ top: `${top}px` }}>
    <a
      data-row
      class=${`lane vm ${isOpen ? 'open' : ''}`}
      href=${to('timeline', { show: route.fields.show, vm: key })}
    >
      <span class="names" title=${labelOf(life)}><b>${life.vm || labelOf(life)}</b> <small>${life.vm && `(dom${life.domid})`}</small></span>
      <span class="track">
        <${Bars} bars=${bars} />
        ${crash >= range.from && crash <= range.to && html`<i class="crash" style=${{ left: `${place(range, crash)}%` }} />`}
        ${remarks && html`<${Text} bars=${bars}>${remarks}<//>`}
      </span>
    </a>
    ${life.devices.map((device) => html`<${DeviceLane}
      key=${`${device.class} ${device.id}`} life=${life} device=${device} range=${range} route=${route} />`)}
  </section>`;
}

/// Where each life begins, and the height of all.
function layOut(lives) {
  let top = gap;
  const tops = lives.map((life) => {
    const at = top;
    top += vmHeight + life.devices.length * deviceHeight + gap;
    return at;
  });
  return { tops, height: top };
}

/// Which part of `element` is seen, and how wide it is.
function useWindow(element) {
  const [seen, setSeen] = useState({ top: 0, height: 1200, width: 800 });
  useEffect(() => {
    const read = () =>
      setSeen({ top: element.current.scrollTop, height: element.current.clientHeight, width: element.current.clientWidth });
    const sizes = new ResizeObserver(read);
    sizes.observe(element.current);
    element.current.addEventListener('scroll', read, { passive: true });
    return () => sizes.disconnect();
  }, []);
  return seen;
}

/// The range of time that is shown; `null` is the usual one. Wheel with Ctrl, + and - zoom; arrows move.
function useRange(usual, element) {
  const [chosen, setChosen] = useState(null);
  const range = chosen ?? usual;
  const latest = useRef();
  latest.current = range;
  const zoom = (factor, at = 0.5) => {
    const { from, to: end } = latest.current;
    const span = Math.min(Math.max((end - from) * factor, 10), 3.2e11);
    const fixed = from + (end - from) * at;
    setChosen({ from: fixed - span * at, to: fixed + span * (1 - at) });
  };
  const move = (part) => {
    const { from, to: end } = latest.current;
    setChosen({ from: from + (end - from) * part, to: end + (end - from) * part });
  };
  useEffect(() => {
    const turn = (event) => {
      if (!event.ctrlKey && !event.metaKey && !event.shiftKey) return;
      event.preventDefault();
      const track = element.current.querySelector('.ticks').getBoundingClientRect();
      if (event.shiftKey) return move((event.deltaY || event.deltaX) / 1000);
      zoom(event.deltaY > 0 ? 1.25 : 0.8, Math.min(1, Math.max(0, (event.clientX - track.left) / track.width)));
    };
    const press = (event) => {
      if (event.target.matches('input, select') || event.ctrlKey || event.metaKey || event.altKey) return;
      const keys = { '+': () => zoom(0.5), '=': () => zoom(0.5), '-': () => zoom(2), 0: () => setChosen(null),
        ArrowLeft: () => move(-0.25), ArrowRight: () => move(0.25) };
      keys[event.key]?.();
    };
    element.current.addEventListener('wheel', turn, { passive: false });
    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, []);
  return { range, zoom, reset: () => setChosen(null) };
}

const ticksOf = (range, width) => ticks(range.from, range.to, Math.max(3, Math.floor(width / 110)));

/// Round times, and below them transactions that failed; of those that are close, the first.
function Axis({ range, width, conflicts }) {
  const fits = ({ at, text }) => ((100 - place(range, at)) * width) / 100 > 7 * text.length;
  let free = -Infinity;
  return html`<div class=${`axis ${conflicts.length > 0 ? 'high' : ''}`}><div class="ticks">
    ${ticksOf(range, width).filter(fits).map(({ at, text }) => html`<span
      key=${at} style=${{ left: `${place(range, at)}%` }}>${text}</span>`)}
    ${conflicts.map(({ row, at }) => {
      if (at < free) return null;
      free = at + 15_000 / width;
      return html`<a key=${row.commit} class="conflict" style=${{ left: `${at}%` }} href=${to('conflicts', { conflict: row.seq })}
        title=${`${clock(Date.parse(row.time))}: transaction conflict (${row.author})`}>✕ EAGAIN ${row.author}</a>`;
    })}
  </div></div>`;
}

/// The same as lines behind all lanes.
const Grid = ({ range, width, conflicts }) => html`<div class="grid">
  ${ticksOf(range, width).map(({ at }) => html`<i
    key=${at} style=${{ left: `${place(range, at)}%` }} />`)}
  ${conflicts.map(({ row, at }) => html`<i key=${row.commit} class="conflict" style=${{ left: `${at}%` }} />`)}
</div>`;

function Toolbar({ lives, hasMore, route, zoom, reset }) {
  return html`<div class="toolbar">
    <nav aria-label="Filter VMs">
      ${Object.entries(filters).map(([key, filter]) => html`<a
        class=${(route.fields.show ?? '') === key ? 'chosen' : ''} href=${to('timeline', { ...route.fields, show: key })}>
        ${filter.name} <small>${lives.filter(filter.has).length}${hasMore && '+'}</small></a>`)}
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

export function Lives({ route, conflicts }) {
  const [limit, setLimit] = useState(40);
  const { rows: lives, error, isComplete } = useAnswer('vms', { limit });
  const { rows: writers } = useAnswer(useIsDrawn() ? 'top' : null, { limit: 50 });
  const element = useRef();
  const seen = useWindow(element);
  const usual = useMemo(() => (lives.length > 0 ? usualRange(lives) : { from: Date.now() - 60_000, to: Date.now() }), [lives]);
  const { range, zoom, reset } = useRange(usual, element);
  const shown = lives.filter((filters[route.fields.show] ?? filters['']).has);
  const { tops, height } = useMemo(() => layOut(shown), [lives, route.fields.show]);
  const noisy = new Map(writers.filter((row) => row.peak_per_second >= 10).map((row) => [row.author, row]));
  const selected = lives.find((life) => keyOf(life) === route.fields.vm);
  const hasMore = isComplete && lives.length === limit;
  useEffect(() => {
    if (hasMore && seen.top + 2 * seen.height > height) setLimit(3 * limit);
  }, [hasMore, seen, height]);
  const isLoaded = selected !== undefined;
  useEffect(() => {
    // Somebody may come from elsewhere to a VM that is far down.
    const top = tops[shown.indexOf(selected)];
    const { scrollTop, clientHeight } = element.current;
    if (top < scrollTop || top > scrollTop + clientHeight - 200) element.current.scrollTop = top - 20;
  }, [route.fields.vm, isLoaded]);
  const isSeen = (i) => tops[i] < seen.top + seen.height + 600 && (tops[i + 1] ?? height) > seen.top - 600;
  const width = Math.max(100, seen.width - (seen.width > 700 ? 190 : 130));
  const failures = conflicts.rows
    .map((row) => ({ row, at: place(range, Date.parse(row.time)) }))
    .filter(({ at }) => at > 0 && at < 100)
    .slice(0, 200)
    .reverse();
  return html`
    <div class="view lives" ref=${element}>
      <${Toolbar} lives=${lives} hasMore=${hasMore || !isComplete} route=${route} zoom=${zoom} reset=${reset} />
      <${Axis} range=${range} width=${width} conflicts=${failures} />
      ${shown.length === 0 && html`<${Said} error=${error} isComplete=${isComplete && !hasMore}
        nothing=${lives.length === 0 ? 'No VMs yet. New VMs appear here automatically.' : 'No VMs match this filter.'} />`}
      <div class="lanes" style=${{ height: `${height}px` }}>
        ${shown.length > 0 && html`<${Grid} range=${range} width=${width} conflicts=${failures} />`}
        ${shown.map((life, i) => html`<${LifeLanes}
          key=${keyOf(life)} isSeen=${isSeen(i)} life=${life} top=${tops[i]} range=${range} route=${route}
          writer=${noisy.get(labelOf(life))} />`)}
      </div>
    </div>
    ${route.fields.vm && html`<${Life}
      key=${route.fields.vm} vm=${route.fields.vm} device=${route.fields.device} route=${route}
      close=${to('timeline', { show: route.fields.show })} lives=${lives} left=${selected?.orphaned_paths} />`}
  `;
}
