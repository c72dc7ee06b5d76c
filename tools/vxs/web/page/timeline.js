// The Timeline view and start page. It shows the VMs of the time range as a chart, or as a list of
// cards if a VM is selected, the screen is narrow or the history has no times.
import { Chart } from './chart.js';
import { useQuery } from './client.js';
import { Placeholder } from './limits.js';
import { html, useEffect, useMemo, useRef, useState } from './preact.js';
import { routeUrl, urlWith } from './route.js';
import { isSavedHistory } from './session.js';
import { VmPanel } from './vm_panel.js';
import { instanceKey, VmCard } from './vms.js';
import { classes, Command, formatCount } from './widgets.js';

/// Each key is also the flag of `vxs vms`. `matches` only counts a complete list of all VMs.
const filters = {
  __proto__: null, // The keys are looked up with untrusted input from the URL.
  '': { name: 'All', matches: () => true },
  failed: { name: 'Failed', matches: (instance) => instance.verdict === 'failed' },
  existing: { name: 'Existing', matches: (instance) => instance.exists },
  orphans: { name: 'Orphaned nodes', matches: (instance) => instance.orphaned_paths.length > 0 },
};
const pageSize = 40;

/// Runs `vxs vms` with `options`, if `isEnabled`. Adds these to the result of useQuery():
///   instances  the VMs
///   period     the ends of the time range, as vxs has resolved them
///   unclaimed  the orphaned nodes that belong to no VM in the history
///   isWhole    no VM remains to be loaded
///   loadMore   a function, or null
function useInstances(isEnabled, options, isBackground) {
  const [limit, setLimit] = useState(pageSize);
  const query = useQuery(
    isEnabled ? 'vms' : null,
    { ...options, period: 1, limit },
    { keepsRows: true, isBackground },
  );
  const rowsOf = (kind) => query.rows.filter((row) => row.schema.startsWith(`${kind}/`));
  const instances = useMemo(() => rowsOf('vm'), [query.rows]);
  const hasMore = query.isComplete && instances.length >= limit;
  return {
    ...query,
    instances,
    period: rowsOf('period')[0],
    unclaimed: rowsOf('orphans')[0]?.orphaned_paths ?? [],
    isWhole: query.isComplete && !hasMore && (query.error?.kind ?? 'absent') === 'absent',
    loadMore: hasMore ? () => setLimit(3 * limit) : null,
  };
}

function useIsNarrow() {
  const query = useMemo(() => matchMedia('(max-width: 700px)'), []);
  const [isNarrow, setNarrow] = useState(query.matches);
  useEffect(() => {
    query.onchange = () => setNarrow(query.matches);
    return () => (query.onchange = null);
  }, []);
  return isNarrow;
}

/// `all` and `selected` are results of useInstances(). Another filter has a count only if it is
/// exact.
function FilterTabs({ all, selected, show }) {
  const countOf = (key) => {
    const list = key === show ? selected : all;
    if (key === show || key === '') return `${list.instances.length}${list.isWhole ? '' : '+'}`;
    return all.isWhole && all.instances.filter(filters[key].matches).length;
  };
  return html`
    <nav aria-label="Filter VMs">
      ${Object.entries(filters).map(
        ([key, { name }]) => html`
          <a class=${classes(show === key && 'selected')} href=${urlWith({ show: key })}>
            ${name} <small>${countOf(key)}</small>
          </a>
        `,
      )}
    </nav>
  `;
}

const Unclaimed = ({ paths }) =>
  paths.length > 0 &&
  html`
    <p class="note">
      VMs that are not in the history left ${formatCount(paths.length, 'node')}, starting at${' '}
      <a href=${routeUrl('tree', { path: paths[0] })}>${paths[0]}</a>.
    </p>
  `;

function Cards({ instances, selectedKey, tabs, command, notes, placeholder, loadMore, route }) {
  const element = useRef();
  const hasSelected = instances.some((instance) => instanceKey(instance) === selectedKey);
  useEffect(() => {
    element.current.querySelector('.card.open')?.scrollIntoView({ block: 'nearest' });
  }, [selectedKey, hasSelected]);
  return html`
    <div class=${classes('view cards', route.fields.vm && 'sidebar')} ref=${element}>
      <div class="toolbar">${tabs}${!route.fields.vm && command}</div>
      ${notes}${placeholder}
      ${instances.map(
        (instance) => html`
          <${VmCard} key=${instanceKey(instance)} instance=${instance}
            isOpen=${instanceKey(instance) === selectedKey} fields=${{ show: route.fields.show }} />
        `,
      )}
      ${loadMore && html`<button class="more" onClick=${loadMore}>Load older VMs</button>`}
    </div>
  `;
}

export function Timeline({ route }) {
  const { vm, at, since, until } = route.fields;
  const show = route.fields.show in filters ? route.fields.show : '';
  const options = { since, until, ...(show && { [show]: true }) };
  const all = useInstances(true, { since, until });
  // A filter may have to diagnose every VM in the history.
  const filtered = useInstances(show, options, true);
  const selected = show ? filtered : all;
  const { instances, loadMore, period } = selected;
  // Without VMs, the start page is the Log.
  const isEmpty = all.isWhole && all.instances.length === 0;
  useEffect(() => {
    if (isEmpty && ['', '#/'].includes(location.hash)) location.replace(routeUrl('log'));
  }, [isEmpty, route]);
  const diagnosis = useQuery(vm ? 'why' : null, { vm, at });
  const selectedKey = diagnosis.rows[0] ? instanceKey(diagnosis.rows[0]) : vm;
  // The chart returns to the VM whose panel was closed.
  const lastKey = useRef();
  lastKey.current = selectedKey ?? lastKey.current;
  const noVmsText = isSavedHistory() ? 'No VMs.' : 'No VMs yet. New VMs appear here automatically.';
  const emptyText =
    since || until || show ? 'No VMs match this filter in this time range.' : noVmsText;
  const list = {
    instances,
    loadMore,
    route,
    command: html`<${Command} name="vms" options=${options} />`,
    notes: html`<${Unclaimed} paths=${selected.unclaimed} />`,
    tabs: html`<${FilterTabs} all=${all} selected=${selected} show=${show} />`,
    placeholder:
      instances.length === 0 && html`<${Placeholder} query=${selected} emptyText=${emptyText} />`,
  };
  const hasTimes = instances.length === 0 || instances.some((item) => item.as_of_time !== null);
  const showsCards = useIsNarrow() || vm || !hasTimes;
  const loaded = [...all.instances, ...filtered.instances];
  return html`
    ${
      showsCards
        ? html`<${Cards} ...${list} selectedKey=${selectedKey} />`
        : html`<${Chart} ...${list} period=${period} revealedKey=${lastKey.current} />`
    }
    ${vm && html`<${VmPanel} key=${vm} query=${diagnosis} instances=${loaded} route=${route} />`}
  `;
}
