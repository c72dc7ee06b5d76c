// Which VM runs on which host, where several hosts copy their stores to etcd.
import { Said } from './changes.js';
import { useAnswer } from './client.js';
import { html } from './preact.js';
import { clock, date } from './time.js';

const moment = (text) => (text ? `${date(Date.parse(text))} ${clock(Date.parse(text), false)}` : '');

export function Hosts() {
  const { rows, error, isComplete } = useAnswer('fleet');
  return html`<div class="view hosts">
    ${(error || rows.length === 0) && html`<${Said} error=${error} isComplete=${isComplete} nothing="No host has reported any VMs." />`}
    ${rows.length > 0 && html`<table>
      <thead><tr><th>VM</th><th>Host</th><th>Domain</th><th>Started</th><th>UUID</th></tr></thead>
      <tbody>${rows.map((row) => html`<tr key=${row.host + row.uuid} class=${row['also-on'] ? 'bad' : ''}>
        <td><b data-row tabindex="0">${row.name}</b>${row['also-on'] && html` <small>▲ also running on ${row['also-on'].join(' and ')}</small>`}</td>
        <td>${row.host}${!row.live && html` <small>unreachable</small>`}</td>
        <td>dom${row.domid}</td><td>${moment(row.since)}</td><td><small>${row.uuid}</small></td>
      </tr>`)}</tbody>
    </table>`}
  </div>`;
}
