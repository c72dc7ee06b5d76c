// The Log view: an activity histogram and a list of changes, with the filters of `vxs log`.
import { ChangeList, groupRepeats } from './changes.js';
import { useQuery } from './client.js';
import { Histogram } from './histogram.js';
import { html, useEffect, useMemo, useState } from './preact.js';
import { navigate, routeUrl, urlWith } from './route.js';
import { zoneName } from './time.js';
import { Command, Expired, Placeholder } from './widgets.js';

const filterFields = [
  ['path', 'Path or pattern', '/tool/**'],
  ['vm', 'VM', 'web1'],
  ['by', 'Author', 'xl, 812 or web1'],
  ['value', 'Value contains', 'xenbr7'],
];
const operations = ['', 'create', 'write', 'rm', 'perms', 'introduced', 'shutdown', 'resumed', 'uuid-changed', 'released', 'refused'];

function Filters({ filter, isCollapsed }) {
  const { path, ...options } = filter;
  const submit = (event) => {
    event.preventDefault();
    navigate(urlWith({ change: '', ...Object.fromEntries([...new FormData(event.target)].map(([name, text]) => [name, text.trim()])) }));
  };
  return html`<form class="filters" onSubmit=${submit}>
    ${filterFields.map(([name, label, example]) => html`<label key=${name}>${label}
      <input name=${name} defaultValue=${filter[name] ?? ''} placeholder=${example} spellcheck=${false} autocomplete="off" /></label>`)}
    <label>Operation <select name="op" value=${filter.op ?? ''} onChange=${(event) => event.target.form.requestSubmit()}>
      ${operations.map((op) => html`<option value=${op}>${op || 'any'}</option>`)}
    </select></label>
    <button>Apply</button>
    ${(filter.op || filterFields.some(([name]) => filter[name])) && html`<a href=${routeUrl('log')}>Clear</a>`}
    <label class="check"><input type="checkbox" checked=${isCollapsed}
      onChange=${() => navigate(urlWith({ repeats: isCollapsed ? 'all' : '' }))} />Collapse repeats</label>
    <${Command} name="log" options=${options} operands=${[path]} />
  </form>`;
}

function Changes({ filter, isCollapsed, route }) {
  const [limit, setLimit] = useState(200);
  const { rows, expired, error, isComplete } = useQuery('log', { ...filter, limit });
  const groups = useMemo(() => (isCollapsed ? groupRepeats(rows) : undefined), [rows, isCollapsed]);
  const hasMore = isComplete && rows.length === limit;
  // Look past a flood of repeats, within bounds, until there is a screenful of rows.
  const needsMore = hasMore && groups?.length < 40 && limit < 600;
  useEffect(() => void (needsMore && setLimit(3 * limit)), [needsMore, limit]);
  if (rows.length === 0) return html`<${Placeholder} error=${error} isComplete=${isComplete} emptyText="No changes match these filters in this time range." />`;
  return html`
    <div class="column-headers"><span class="seq">Seq</span><span>Time <small>${zoneName()}</small></span><span>Author</span><span>VM</span><span>Change</span></div>
    <${ChangeList} rows=${rows} groups=${groups} route=${route} />
    <${Expired} ranges=${expired} />
    ${hasMore && html`<button class="more" onClick=${() => setLimit(3 * limit)}>Load older changes</button>`}`;
}

export function Log({ route }) {
  const { path, vm, by, value, op, domain, since, until, repeats } = route.fields;
  const filter = { path, vm, by, value, op, domain, since, until };
  return html`<div class="view log">
    <${Filters} key=${JSON.stringify(filter)} filter=${filter} isCollapsed=${!repeats} />
    <${Histogram} route=${route} />
    <${Changes} key=${`changes ${JSON.stringify(filter)}`} filter=${filter} isCollapsed=${!repeats} route=${route} />
  </div>`;
}
