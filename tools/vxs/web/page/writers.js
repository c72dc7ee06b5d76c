// The Writers view: the most active commands, processes and VMs, or the most frequently written
// paths. With a running daemon, it also shows the clients that send the most requests.
import { usePeriodicRefresh, useQuery } from './client.js';
import { html } from './preact.js';
import { routeUrl, urlWith } from './route.js';
import { isNoisyGuest } from './vms.js';
import { classes, Command, Expired, Placeholder } from './widgets.js';

const groupings = { command: 'By command', client: 'By process', path: 'By path' };

/// Links to the changes of a writer: a VM ("web1 (dom7)", "dom0 kernel"), a command or a process
/// ("xl[812]"). The daemon is none of these, so its link filters by path.
const logLinkFor = ({ author, path }) =>
  routeUrl('log', author === 'daemon' ? { path } : { by: /\[(\d+)\]$/.exec(author)?.[1] ?? author.replace(/(?<=^dom0) kernel$/, '') });

/// The daemon's counters, which include reads and do not depend on the time range.
const Requests = ({ clients }) => html`<table class="requests">
  <thead><tr><th>Client of the daemon</th><th class="number">Requests/s</th><th class="number top">Since start</th><th class="number top">Failed</th>
    <th class="number">Refused</th><th class="top">Most read path</th></tr></thead>
  <tbody>${clients.map((row) => html`<tr key=${row.client}>
    <td>${row.client}</td>
    <td class="number">${row.requests_per_second.toLocaleString('en')}</td>
    <td class="number top">${row.requests.toLocaleString('en')}</td>
    <td class="number top">${row.failed_requests.toLocaleString('en')}</td>
    <td class="number">${row.refused_requests > 0
      ? html`<a href=${routeUrl('log', { vm: `dom${row.domid}`, op: 'refused' })}>${row.refused_requests.toLocaleString('en')}</a>` : 0}</td>
    <td class="top">${row.most_read_path}</td>
  </tr>`)}</tbody>
</table>`;

export function Writers({ route }) {
  const { since, until, by = 'command' } = route.fields;
  const { rows: objects, expired, error, isComplete } = useQuery('top', { by, since, until, limit: 100 });
  const rows = objects.filter((row) => row.schema.startsWith('top/'));
  const clients = objects.filter((row) => row.schema.startsWith('client/')).slice(0, 5);
  usePeriodicRefresh(clients.length > 0);
  const maxCount = Math.max(1, ...rows.map((row) => row.change_count));
  const isByPath = by === 'path';
  return html`<div class="view writers">
    ${clients.length > 0 && html`<${Requests} clients=${clients} />`}
    <div class="toolbar">
      <nav aria-label="Grouping">${Object.entries(groupings).map(([key, label]) => html`<a
        class=${classes(by === key && 'selected')} href=${urlWith({ by: key })}>${label}</a>`)}</nav>
      <span class="legend">
        ${!since && html`<span>Counts the last 10,000 commits</span>`}
        <span><b class="noisy">▲</b> a guest that writes often and fast</span>
      </span>
      <${Command} name="top" options=${{ by, since, until }} />
    </div>
    ${rows.length === 0 && html`<${Placeholder} error=${error} isComplete=${isComplete} emptyText="No changes in this time range." />`}
    ${rows.length > 0 && html`<table class="writes">
      <thead><tr><th>${isByPath ? 'Path' : 'Writer'}</th><th class="number">Changes</th><th class="share" /><th class="number">Peak per second</th>
        <th class="top">${isByPath ? 'Top writer' : 'Top path'}</th></tr></thead>
      <tbody>${rows.map((row) => html`<tr key=${row.author + row.path}>
        <td><a data-row href=${isByPath ? routeUrl('tree', { path: row.path }) : logLinkFor(row)}>${isByPath ? row.path : row.author}</a></td>
        <td class="number">${row.change_count.toLocaleString('en')}</td>
        <td class="share"><i style=${{ width: `${(100 * row.change_count) / maxCount}%` }} /></td>
        <td class=${classes('number', isNoisyGuest(row) && 'noisy')}>${isNoisyGuest(row) && '▲ '}${row.peak_per_second}</td>
        <td class="top">${isByPath ? row.author : html`<a href=${routeUrl('tree', { path: row.path })}>${row.path}</a>`}</td>
      </tr>`)}</tbody>
    </table>`}
    <${Expired} ranges=${expired} />
  </div>`;
}
