// The Log view: an activity histogram and a graph of the changes, with the filters of `vxs log`.
import { ChangeList, groupRepeats } from './changes.js';
import { useQuery } from './client.js';
import { filterOf, Filters } from './filters.js';
import { layOutGraph } from './graph.js';
import { Histogram } from './histogram.js';
import { Placeholder } from './limits.js';
import { html, useEffect, useMemo, useRef, useState } from './preact.js';
import { isWatch } from './races.js';
import { navigate, urlWith } from './route.js';
import { zoneName } from './time.js';

const pageSize = 200;

function Changes({ filter, isCollapsed, hidesWatches, route }) {
  const [limit, setLimit] = useState(pageSize);
  const [{ around, until }, setWindow] = useState({});
  const query = useQuery('log', {
    ...filter,
    until: until ?? filter.until,
    graph: 1,
    limit,
  });
  const { rows, isComplete } = query;
  const hasMore = isComplete && rows.length >= limit;
  const groups = useMemo(() => {
    const cuts = { isVmLog: Boolean(filter.vm), hasOlder: hasMore || !isComplete, hasNewer: until };
    const shown = hidesWatches ? rows.filter((row) => !isWatch(row)) : rows;
    return isCollapsed ? groupRepeats(shown, cuts) : shown.map((row) => [row]);
  }, [query, isCollapsed, hidesWatches]);
  const graph = useMemo(() => layOutGraph(groups.map(([row]) => row)), [groups]);
  // Look past a flood of repeats, within bounds, until there is a screenful of rows.
  const needsMore = hasMore && groups.length < 40 && limit < 600;
  useEffect(() => void (needsMore && setLimit(3 * limit)), [needsMore, limit]);
  // A link may select a change that is not loaded.
  const change = Number(route.fields.change);
  const isOutside = (hasMore && change < rows.findLast((row) => row.seq)?.seq) || change > until;
  if (isOutside && around !== change) setWindow({ around: change, until: change + pageSize / 2 });
  const list = useRef();
  const isLoaded = isComplete && rows.some((row) => row.seq === change);
  useEffect(() => {
    const row = list.current?.querySelector('.change.open');
    row?.scrollIntoView({ block: 'nearest' });
  }, [change, isLoaded]);
  const newest =
    until &&
    html`
      <button class="more" onClick=${() => setWindow({ around: change })}>
        Show the newest changes
      </button>
    `;
  if (groups.length === 0 && !hasMore)
    return html`
      ${newest}
      <${Placeholder} query=${query}
        emptyText="No changes match these filters in this time range." />
    `;
  return html`
    <div ref=${list} style=${{ '--graph-width': `${graph.width}px` }}>
      <div class="column-headers">
        <span class="seq">Seq</span>
        <span>Time <small>${zoneName()}</small></span>
        <span>Author</span>
        <span>VM</span>
        <span>Change</span>
      </div>
      ${newest}
      <${ChangeList} groups=${groups} cells=${graph.cells} route=${route} />
      ${
        hasMore &&
        html`<button class="more" onClick=${() => setLimit(3 * limit)}>Load older changes</button>`
      }
    </div>
  `;
}

export function Log({ route }) {
  const names = ['path', 'vm', 'by', 'value', 'op'];
  const filter = filterOf(route, names);
  // These filters can hide another client's write between two repeats.
  const canCollapse = !(filter.by || filter.value || filter.op);
  const isCollapsed = canCollapse && !route.fields.repeats;
  // As in `vxs log VM`. The query needs `graph` for failed attempts, and so returns watches too.
  const hidesWatches =
    Boolean(filter.vm) && !(filter.path || filter.by || filter.op || filter.value);
  return html`
    <div class="view log">
      <h2 class="visually-hidden">Log</h2>
      <${Filters} route=${route} names=${names} hidesWatches=${hidesWatches}>
        <label class="check">
          <input type="checkbox" checked=${isCollapsed} disabled=${!canCollapse}
            onChange=${() => navigate(urlWith({ repeats: isCollapsed ? 'all' : '' }))} />
          Collapse repeats
        </label>
      <//>
      <${Histogram} route=${route} />
      <${Changes} key=${JSON.stringify(filter)} filter=${filter} isCollapsed=${isCollapsed}
        hidesWatches=${hidesWatches} route=${route} />
    </div>
  `;
}
