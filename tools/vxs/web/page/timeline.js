// The Timeline view and start page. It shows the VMs of the time range as a chart, or as a list of
// cards if a VM is selected, the screen is narrow or the history has no times.
import { Chart } from './chart.js';
import { useQuery } from './client.js';
import { html, useEffect, useMemo, useRef, useState } from './preact.js';
import { rangeOf } from './range.js';
import { routeUrl, urlWith } from './route.js';
import { parseTime } from './time.js';
import { VmPanel } from './vm_panel.js';
import { instanceKey, VmCard } from './vms.js';
import { classes, Expired, Placeholder } from './widgets.js';

const filters = {
  __proto__: null, // The keys are looked up with untrusted input from the URL.
  '': { name: 'All', matches: () => true },
  failed: { name: 'Failed', matches: (instance) => instance.verdict === 'failed' },
  existing: { name: 'Existing', matches: (instance) => instance.exists },
  orphans: { name: 'Orphaned nodes', matches: (instance) => instance.orphaned_paths.length > 0 },
};

function useIsNarrow() {
  const query = useMemo(() => matchMedia('(max-width: 700px)'), []);
  const [isNarrow, setNarrow] = useState(query.matches);
  useEffect(() => {
    query.onchange = () => setNarrow(query.matches);
    return () => (query.onchange = null);
  }, []);
  return isNarrow;
}

const FilterTabs = ({ instances, hasMore, show }) => html`
  <nav aria-label="Filter VMs">
    ${Object.entries(filters).map(
      ([key, filter]) => html`
        <a class=${classes(show === key && 'selected')} href=${urlWith({ show: key })}>
          ${filter.name}${' '}
          <small>${instances.filter(filter.matches).length}${hasMore && '+'}</small>
        </a>
      `,
    )}
  </nav>
`;

function Cards({ instances, selectedKey, tabs, notes, placeholder, loadMore, route }) {
  const element = useRef();
  const hasSelected = instances.some((instance) => instanceKey(instance) === selectedKey);
  useEffect(() => {
    const card = element.current.querySelector('.card.open');
    // Selecting a VM in the chart removes the focused lane.
    if (document.activeElement === document.body)
      card?.focus({ preventScroll: true, focusVisible: false });
    card?.scrollIntoView({ block: 'nearest' });
  }, [selectedKey, hasSelected]);
  return html`
    <div class=${classes('view cards', route.fields.vm && 'sidebar')} ref=${element}>
      <div class="toolbar">${tabs}</div>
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
  const { vm, at, since, until, show = '' } = route.fields;
  const [limit, setLimit] = useState(40);
  const { rows, expired, error, isComplete } = useQuery(
    'vms',
    { since, limit },
    { keepsRows: true },
  );
  // Without VMs, the start page is the Log.
  const isEmpty = isComplete && rows.length === 0 && (!error || error.status === 404);
  useEffect(() => {
    if (isEmpty && ['', '#/'].includes(location.hash)) location.replace(routeUrl('log'));
  }, [isEmpty, route]);
  const diagnosis = useQuery(vm ? 'why' : null, { vm, at });
  const inRange = useMemo(
    () => rows.filter((instance) => !(parseTime(instance.start_time) > rangeOf({ until }).to)),
    [rows, until],
  );
  const instances = useMemo(
    () => inRange.filter((filters[show] ?? filters['']).matches),
    [inRange, show],
  );
  const hasMore = isComplete && rows.length === limit;
  const loadMore = hasMore ? () => setLimit(3 * limit) : null;
  const emptyText =
    rows.length === 0 && !since
      ? 'No VMs yet. New VMs appear here automatically.'
      : 'No VMs match this filter in this time range.';
  // The note at the top of the page already states where a report starts.
  const missing = expired.filter((range) => range.start_time || !range.causes?.includes('report'));
  const list = {
    instances,
    loadMore,
    route,
    notes: html`<${Expired} ranges=${missing} />`,
    tabs: html`
      <${FilterTabs} instances=${inRange} hasMore=${hasMore || !isComplete} show=${show} />
    `,
    placeholder:
      instances.length === 0 &&
      html`<${Placeholder} error=${error} isComplete=${isComplete} emptyText=${emptyText} />`,
  };
  const hasTimes = rows.length === 0 || rows.some((instance) => instance.as_of_time !== null);
  const showsCards = useIsNarrow() || vm || !hasTimes;
  return html`
    ${
      showsCards
        ? html`
            <${Cards} ...${list}
              selectedKey=${diagnosis.rows[0] ? instanceKey(diagnosis.rows[0]) : vm} />
          `
        : html`<${Chart} ...${list} />`
    }
    ${vm && html`<${VmPanel} key=${vm} query=${diagnosis} instances=${rows} route=${route} />`}
  `;
}
