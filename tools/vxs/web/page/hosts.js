// The Hosts view. Shows which VM runs on which host, for hosts that mirror their stores to etcd.
import { useQuery } from './client.js';
import { html } from './preact.js';
import { formatDateTime, parseTime } from './time.js';
import { Placeholder } from './widgets.js';

export function Hosts() {
  const { rows, error, isComplete } = useQuery('pool');
  return html`
    <div class="view hosts">
      ${
        (error || rows.length === 0) &&
        html`
          <${Placeholder} error=${error} isComplete=${isComplete}
            emptyText="No host has reported any VMs." />
        `
      }
      ${
        rows.length > 0 &&
        html`
          <table>
            <thead>
              <tr><th>VM</th><th>Host</th><th>Domain</th><th>Started</th><th>UUID</th></tr>
            </thead>
            <tbody>
              ${rows.map((row) =>
                row.state === 'unreadable'
                  ? html`
                      <tr key=${row.store} class="bad">
                        <td>?</td>
                        <td>${row.store} <small>unreadable</small></td>
                        <td colspan="3"><small>${row.error}</small></td>
                      </tr>
                    `
                  : html`
                      <tr key=${row.host + row.uuid}
                        class=${row.duplicate_hosts.length > 0 ? 'bad' : ''}>
                        <td>
                          <b data-row tabindex="0">${row.vm}</b>
                          ${
                            row.duplicate_hosts.length > 0 &&
                            html`${' '}
                              <small>▲ also running on ${row.duplicate_hosts.join(' and ')}</small>
                            `
                          }
                        </td>
                        <td>
                          ${row.host}${
                            !row.host_reachable &&
                            html`${' '}
                              <small>unreachable</small>
                            `
                          }
                        </td>
                        <td>dom${row.domid}</td>
                        <td>${formatDateTime(parseTime(row.start_time), false)}</td>
                        <td><small>${row.uuid}</small></td>
                      </tr>
                    `,
              )}
            </tbody>
          </table>
        `
      }
    </div>
  `;
}
