// Who writes most, or what is written most.
import { Said } from './changes.js';
import { useAnswer } from './client.js';
import { html } from './preact.js';
import { to } from './route.js';

const spans = { '': 'Last 10,000 changes', '-10m': 'Last 10 minutes', '-1h': 'Last hour', '-1d': 'Last day' };

const Choice = ({ name, choices, route }) => html`<nav>
  ${Object.entries(choices).map(([key, label]) => html`<a class=${(route.fields[name] ?? '') === key ? 'chosen' : ''}
    href=${to('writers', { ...route.fields, [name]: key })}>${label}</a>`)}
</nav>`;

/// A VM that never stops costs its host. A toolstack that writes as much has made a VM.
const isNoisy = (row) => row.peak_per_second >= 10 && /^dom\d+$| \(dom\d+\)$/.test(row.author);
/// "web1 (dom7)" and "kernel dom0" are VMs, and "xl[812]" is a process. The daemon is neither.
const changesOf = ({ author: who, path }) =>
  to('log', who === 'daemon' ? { path } : { by: /\[(\d+)\]$/.exec(who)?.[1] ?? who.replace(/^kernel (?=dom0$)|(?<=^dom0) kernel$/, '') });

export function Writers({ route }) {
  const { since = '', by = '' } = route.fields;
  const { rows, error, isComplete } = useAnswer('top', { by: by || 'client', since, limit: 100 });
  const most = Math.max(1, ...rows.map((row) => row.change_count));
  const isByPath = by === 'path';
  return html`<div class="view writers">
    <div class="toolbar">
      <${Choice} name="by" choices=${{ '': 'By writer', path: 'By path' }} route=${route} />
      <${Choice} name="since" choices=${spans} route=${route} />
    </div>
    ${rows.length === 0 && html`<${Said} error=${error} isComplete=${isComplete} nothing="No changes in this period." />`}
    ${rows.length > 0 && html`<table>
      <thead><tr><th>${isByPath ? 'Path' : 'Writer'}</th><th class="number">Changes</th><th class="number">Peak per second</th>
        <th>${isByPath ? 'Top writer' : 'Top path'}</th></tr></thead>
      <tbody>${rows.map((row) => html`<tr key=${row.author + row.path}>
        <td><a data-row href=${isByPath ? to('tree', { path: row.path }) : changesOf(row)}>${isByPath ? row.path : row.author}</a></td>
        <td class="number"><i class="share" style=${{ width: `${(45 * row.change_count) / most}%` }} />${row.change_count}</td>
        <td class=${`number ${isNoisy(row) ? 'much' : ''}`}>${row.peak_per_second}</td>
        <td>${isByPath ? row.author : html`<a href=${to('tree', { path: row.path })}>${row.path}</a>`}</td>
      </tr>`)}</tbody>
    </table>`}
  </div>`;
}
