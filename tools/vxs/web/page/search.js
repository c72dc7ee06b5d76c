// The Search view. Matches one search term against VMs, paths, commands, process IDs and values.
import { ChangeList, Placeholder } from './changes.js';
import { useQuery } from './client.js';
import { instanceKey, vmLabel } from './lanes.js';
import { html } from './preact.js';
import { routeUrl } from './route.js';
import { formatDate, formatTime } from './time.js';

function ChangeResults({ title, query, route }) {
  const { rows, error, isComplete } = useQuery('log', { ...query, limit: 10 });
  return html`<section>
    <h2>${title} ${rows.length > 0 && html`<a href=${routeUrl('log', query)}>Show all</a>`}</h2>
    ${rows.length === 0 && html`<${Placeholder} error=${error?.status === 400 ? null : error} isComplete=${isComplete} emptyText="No matches." />`}
    <${ChangeList} rows=${rows} route=${route} />
  </section>`;
}

/// Matches substrings against the newest VMs, and the exact name against the whole history.
function VmResults({ text }) {
  const newest = useQuery('vms', { limit: 40 });
  const { rows: exactMatches, error, isComplete } = useQuery('vms', { vm: text, limit: 20 });
  const matchesName = (instance) => vmLabel(instance).toLowerCase().includes(text.toLowerCase());
  const matches = new Map([...newest.rows.filter(matchesName), ...exactMatches].map((instance) => [instanceKey(instance), instance]));
  const found = [...matches.values()];
  return html`<section>
    <h2>VMs</h2>
    ${found.length === 0 && html`<${Placeholder} error=${error} isComplete=${isComplete && newest.isComplete}
      emptyText="No matches. Partial names are matched only against the 40 newest VMs." />`}
    ${found.slice(0, 20).map((instance) => html`<a key=${instanceKey(instance)} data-row class=${`result ${instance.healthy ? '' : 'bad'}`}
      href=${routeUrl('timeline', { vm: instanceKey(instance) })}>
      <b>${vmLabel(instance)}</b>${' '}
      ${formatDate(Date.parse(instance.start_time))} ${formatTime(Date.parse(instance.start_time), false)} ${instance.state_description} ${instance.cause?.message}</a>`)}
  </section>`;
}

export function Search({ route }) {
  const text = route.fields.q ?? '';
  if (text === '') return html`<div class="view search"><p class="placeholder">Search for a VM, path, command, process ID or value.</p></div>`;
  const isPath = text.startsWith('/') || text.includes(':');
  return html`<div class="view search">
    ${isPath && html`<${ChangeResults} title="Changes at or below this path" query=${{ path: text }} route=${route} />`}
    ${!text.startsWith('/') && html`<${VmResults} text=${text} />`}
    ${!isPath && html`<${ChangeResults} title="Changes by this VM or command" query=${{ by: text }} route=${route} />`}
    ${!isPath && text.includes('/') && html`<${ChangeResults}
      title="Changes to paths containing these components" query=${{ path: `/**/${text}/**` }} route=${route} />`}
    <${ChangeResults} title="Values containing this text" query=${{ value: text }} route=${route} />
  </div>`;
}
