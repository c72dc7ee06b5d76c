// The Writers view: the most active writers, or the most frequently written paths.
import { Placeholder } from './changes.js';
import { useQuery } from './client.js';
import { html } from './preact.js';
import { routeUrl } from './route.js';

const periods = { '': 'Last 10,000 changes', '-10m': 'Last 10 minutes', '-1h': 'Last hour', '-1d': 'Last day' };

const OptionTabs = ({ name, choices, route }) => html`<nav>
  ${Object.entries(choices).map(([key, label]) => html`<a class=${(route.fields[name] ?? '') === key ? 'selected' : ''}
    href=${routeUrl('writers', { ...route.fields, [name]: key })}>${label}</a>`)}
</nav>`;

/// Flags VMs with a high write rate, which puts load on the host. The same rate is normal for a
/// toolstack that is creating a VM.
const isNoisy = (row) => row.peak_per_second >= 10 && /^dom\d+$| \(dom\d+\)$/.test(row.author);
/// Links to the changes of a writer: a VM ("web1 (dom7)", "dom0 kernel") or a process ("xl[812]").
/// The daemon is neither, so its link filters by path.
const logLinkFor = ({ author, path }) =>
  routeUrl('log', author === 'daemon' ? { path } : { by: /\[(\d+)\]$/.exec(author)?.[1] ?? author.replace(/^kernel (?=dom0$)|(?<=^dom0) kernel$/, '') });

export function Writers({ route }) {
  const { since = '', by = '' } = route.fields;
  const { rows, error, isComplete } = useQuery('top', { by: by || 'client', since, limit: 100 });
  const maxCount = Math.max(1, ...rows.map((row) => row.change_count));
  const isByPath = by === 'path';
  return html`<div class="view writers">
    <div class="toolbar">
      <${OptionTabs} name="by" choices=${{ '': 'By writer', path: 'By path' }} route=${route} />
      <${OptionTabs} name="since" choices=${periods} route=${route} />
    </div>
    ${rows.length === 0 && html`<${Placeholder} error=${error} isComplete=${isComplete} emptyText="No changes in this period." />`}
    ${rows.length > 0 && html`<table>
      <thead><tr><th>${isByPath ? 'Path' : 'Writer'}</th><th class="number">Changes</th><th class="number">Peak per second</th>
        <th>${isByPath ? 'Top writer' : 'Top path'}</th></tr></thead>
      <tbody>${rows.map((row) => html`<tr key=${row.author + row.path}>
        <td><a data-row href=${isByPath ? routeUrl('tree', { path: row.path }) : logLinkFor(row)}>${isByPath ? row.path : row.author}</a></td>
        <td class="number"><i class="count-bar" style=${{ width: `${(45 * row.change_count) / maxCount}%` }} />${row.change_count}</td>
        <td class=${`number ${isNoisy(row) ? 'noisy' : ''}`}>${row.peak_per_second}</td>
        <td>${isByPath ? row.author : html`<a href=${routeUrl('tree', { path: row.path })}>${row.path}</a>`}</td>
      </tr>`)}</tbody>
    </table>`}
  </div>`;
}
