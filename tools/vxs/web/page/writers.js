// The Writers view: the most active commands, processes and VMs, or the most frequently written
// paths. With a running daemon, it also shows the clients that send the most requests.
import { usePeriodicRefresh, useQuery } from './client.js';
import { Placeholder } from './limits.js';
import { html } from './preact.js';
import { routeUrl, urlWith } from './route.js';
import { isExternalRepository } from './session.js';
import { isNoisyGuest } from './vms.js';
import { classes, Command } from './widgets.js';

const groupings = { commands: 'By command', clients: 'By process', paths: 'By path' };

const maxRows = 100;
const maxClients = 5;

const selectClient = ({ domid, client }) => (domid > 0 ? { vm: `dom${domid}` } : { by: client });

/// The daemon's counters, which include reads and do not depend on the time range.
const Requests = ({ clients }) => html`
  <table class="requests">
    <thead>
      <tr>
        <th>${clients.length === maxClients ? 'Busiest clients' : 'Client'} of the daemon</th>
        <th class="number">Requests/s</th>
        <th class="number top">Since start</th>
        <th class="number top">Failed</th>
        <th class="number">Refused</th>
        <th class="top">Most read path</th>
      </tr>
    </thead>
    <tbody>
      ${clients.map(
        (row) => html`
          <tr key=${row.client}>
            <td>${row.client}</td>
            <td class="number">${row.requests_per_second.toLocaleString('en')}</td>
            <td class="number top">${row.requests.toLocaleString('en')}</td>
            <td class="number top">${row.failed_requests.toLocaleString('en')}</td>
            <td class="number">
              ${
                row.refused_requests > 0
                  ? html`
                      <a href=${routeUrl('log', { ...selectClient(row), op: 'refused' })}>
                        ${row.refused_requests.toLocaleString('en')}
                      </a>
                    `
                  : 0
              }
            </td>
            <td class="top">${row.most_read_path}</td>
          </tr>
        `,
      )}
    </tbody>
  </table>
`;

export function Writers({ route }) {
  const { since, until } = route.fields;
  const grouping = Object.hasOwn(groupings, route.fields.grouping)
    ? route.fields.grouping
    : 'commands';
  const options = { since, until, limit: maxRows };
  const query = useQuery('top', { grouping, ...options });
  const { rows } = query;
  const { rows: clients } = useQuery(isExternalRepository() ? null : 'top', {
    grouping: 'requests',
    limit: maxClients,
  });
  usePeriodicRefresh(clients.length > 0);
  const maxCount = Math.max(1, ...rows.map((row) => row.change_count));
  const isByPath = grouping === 'paths';
  return html`
    <div class="view writers">
      ${clients.length > 0 && html`<${Requests} clients=${clients} />`}
      <div class="toolbar">
        <nav aria-label="Grouping">
          ${Object.entries(groupings).map(
            ([key, label]) => html`
              <a class=${classes(grouping === key && 'selected')}
                href=${urlWith({ grouping: key })}>
                ${label}
              </a>
            `,
          )}
        </nav>
        <span class="legend">
          ${!since && html`<span>Counts the last 10,000 commits</span>`}
          <span><b class="noisy">▲</b> a guest that writes often and fast</span>
        </span>
        <${Command} name="top" options=${options} operands=${[grouping]} />
      </div>
      ${
        rows.length === 0 &&
        html`
          <${Placeholder} query=${query} emptyText="No changes in this time range." />
        `
      }
      ${
        rows.length > 0 &&
        html`
          <table class="writes">
            <thead>
              <tr>
                <th>${isByPath ? 'Path' : 'Writer'}</th>
                <th class="number">Changes</th>
                <th class="share">Share</th>
                <th class="number">Peak per second</th>
                <th class="top">${isByPath ? 'Top writer' : 'Top path'}</th>
              </tr>
            </thead>
            <tbody>
              ${rows.map(
                (row) => html`
                  <tr key=${row.author + row.path}>
                    <td>
                      <a
                        data-row
                        href=${
                          isByPath
                            ? routeUrl('tree', { path: row.path })
                            : routeUrl('log', { by: row.author })
                        }
                      >
                        ${isByPath ? row.path : row.author}
                      </a>
                    </td>
                    <td class="number">${row.change_count.toLocaleString('en')}</td>
                    <td class="share">
                      <i style=${{ width: `${(100 * row.change_count) / maxCount}%` }} />
                    </td>
                    <td class=${classes('number', isNoisyGuest(row) && 'noisy')}>
                      ${isNoisyGuest(row) && '▲ '}${row.peak_per_second}
                    </td>
                    <td class="top">
                      ${
                        isByPath
                          ? row.author
                          : row.path &&
                            html`<a href=${routeUrl('tree', { path: row.path })}>${row.path}</a>`
                      }
                    </td>
                  </tr>
                `,
              )}
            </tbody>
          </table>
        `
      }
      ${
        rows.length === maxRows &&
        html`<p class="placeholder">Only the top ${maxRows} are listed.</p>`
      }
    </div>
  `;
}
