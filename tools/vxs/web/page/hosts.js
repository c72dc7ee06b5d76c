// The Hosts view. Shows `vxs pool status`, and the VMs of all hosts with links to their diagnoses.
import { usePeriodicRefresh, useQuery } from './client.js';
import { Placeholder } from './limits.js';
import { html } from './preact.js';
import { routeUrl } from './route.js';
import { formatDateTime, parseTime } from './time.js';
import { classes, Problem } from './widgets.js';

const formatMoment = (time) => (time ? formatDateTime(parseTime(time), false) : '?');

const Table = ({ title, columns, children }) => html`
  <h2>${title}</h2>
  <table>
    <thead><tr>${columns.map((name) => html`<th>${name}</th>`)}</tr></thead>
    <tbody>${children}</tbody>
  </table>
`;

function HostRow({ row }) {
  const isSilent = row.state_text !== row.state;
  const downSince = row.xenstore_unreachable_since;
  return html`
    <tr class=${classes((isSilent || row.error) && 'bad')}>
      <td>
        <a data-row href=${routeUrl('timeline', { host: row.store })}>${row.store}</a>
      </td>
      <td>
        <b>${row.state_text}</b>${' '}
        <small>
          ${row.error ?? (downSince && `Xenstore unreachable since ${formatMoment(downSince)}`)}
        </small>
      </td>
      <td>${formatMoment(row.last_seen_time)}</td>
      <td>${row.vms}</td>
      <td>${row.xenstore_version}</td>
    </tr>
  `;
}

function describeHaStore(row) {
  return `HA store '${row.store}': ${row.state_text} (${row.host}, term ${row.term})`;
}

function PoolStatus() {
  const query = useQuery('pool-status');
  const { rows } = query;
  const [stores, problems, [summary]] = ['pool_store/', 'pool_problem/', 'pool_summary/'].map(
    (kind) => rows.filter((row) => row.schema.startsWith(kind)),
  );
  const hosts = stores.filter((row) => row.term === null);
  const haStores = stores.filter((row) => row.term !== null);
  return html`
    ${
      summary &&
      html`
        <p class="note">${summary.message}. ${problems.length === 0 && 'No problems found.'}</p>
      `
    }
    ${haStores.map((row) => html`<p class="note">${describeHaStore(row)}</p>`)}
    ${summary?.notice && html`<p class="note">${summary.notice}</p>`}
    ${problems.map((problem) => html`<${Problem} ...${problem} />`)}
    ${
      hosts.length === 0
        ? html`<${Placeholder} query=${query} emptyText="No hosts." />`
        : html`
            <${Table} title="Hosts" columns=${['Host', 'State', 'Last seen', 'VMs', 'Version']}>
              ${hosts.map((row) => html`<${HostRow} key=${row.store} row=${row} />`)}
            <//>
          `
    }
  `;
}

function VmRow({ row }) {
  if (row.state === 'unreadable') {
    return html`
      <tr class="bad">
        <td>?</td>
        <td>${row.store} <small>unreadable</small></td>
        <td colspan="3"><small>${row.error}</small></td>
      </tr>
    `;
  }
  const duplicates = row.duplicate_hosts.join(' and ');
  return html`
    <tr class=${classes(duplicates && 'bad')}>
      <td>
        <a data-row href=${routeUrl('timeline', { host: row.host, vm: row.uuid })}>
          <b>${row.vm || `dom${row.domid}`}</b>
        </a>${' '}
        ${duplicates && html`<small>▲ also running on ${duplicates}</small>`}
      </td>
      <td>${row.host} ${!row.host_reachable && html`<small>unreachable</small>`}</td>
      <td>dom${row.domid}</td>
      <td>${formatMoment(row.start_time)}</td>
      <td><small>${row.uuid}</small></td>
    </tr>
  `;
}

export function Hosts() {
  const query = useQuery('pool');
  const { rows, error } = query;
  usePeriodicRefresh(true);
  return html`
    <div class="view hosts">
      <${PoolStatus} />
      ${
        (error || rows.length === 0) &&
        html`
          <${Placeholder} query=${query} emptyText="No host has reported any VMs." />
        `
      }
      ${
        rows.length > 0 &&
        html`
          <${Table} title="VMs" columns=${['VM', 'Host', 'Domain', 'Started', 'UUID']}>
            ${rows.map((row) => html`<${VmRow} key=${row.host + row.uuid} row=${row} />`)}
          <//>
        `
      }
    </div>
  `;
}
