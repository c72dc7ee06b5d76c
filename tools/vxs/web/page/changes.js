// Shared components: the change list, the change details panel and the placeholder text.
import { useQuery } from './client.js';
import { html } from './preact.js';
import { routeUrl } from './route.js';
import { formatDate, formatTime } from './time.js';

/// Returns the revision that identifies a change for `vxs show`.
const revisionOf = (row) => row.seq ?? row.commit;

export const formatNodeCount = (count) => `${count} ${count === 1 ? 'node' : 'nodes'}`;

/// Lists changes one per row, newest first, with a heading for each day. Clicking a row opens its
/// details in the side panel.
export function ChangeList({ rows, route }) {
  let day = '';
  return html`<div class="changes">
    ${rows.map((row) => {
      const ms = Date.parse(row.time);
      const isNewDay = formatDate(ms) !== day;
      day = formatDate(ms);
      const name = String(revisionOf(row));
      const isOpen = route.fields.change === name;
      return html`${isNewDay && html`<h3 key=${day}>${day}</h3>`}
        <a
          key=${row.commit + name}
          data-row
          class=${`change ${isOpen ? 'open' : ''} ${row.conflicts_with ? 'bad' : ''}`}
          href=${routeUrl(route.view, { ...route.fields, change: name })}
        >
          <time>${formatTime(ms)}</time>
          <span class="author">${row.author}</span>
          <span class="vm">${row.vm_label}</span>
          <span class="description" title=${row.description}>${row.description}</span>
        </a>`;
    })}
  </div>`;
}

const renderValue = (text) => (text === '' ? html`<i>empty</i>` : html`<q>${text}</q>`);

function NodeChange({ change, seq }) {
  const { old_value: before, new_value: after, old_permissions: oldPermissions, new_permissions: newPermissions } = change;
  return html`<li class=${change.op}>
    <a href=${routeUrl('tree', { path: change.path, at: change.op === 'rm' ? seq - 1 : seq })}>${change.path}</a>
    <div>
      ${before !== null && before !== after && html`<del>${renderValue(before)}</del>`}
      ${after !== null && before !== after && html`<ins>${renderValue(after)}</ins>`}
      ${oldPermissions !== newPermissions && html`<small>permissions ${oldPermissions} ${oldPermissions && newPermissions && '→'} ${newPermissions}</small>`}
    </div>
  </li>`;
}

/// The side panel that shows the details of one change.
export function ChangePanel({ name, close }) {
  const { rows, error, isComplete } = useQuery('show', { commit: name }, true);
  const [row] = rows;
  if (!row) return html`<${Panel} title=${`Change ${name}`} close=${close}>
    <${Placeholder} error=${error} isComplete=${isComplete} emptyText="This change is no longer in the history." />
  <//>`;
  const client = row.process ?? {};
  const parent = row.started_by ?? {};
  const changes = row.changes ?? [];
  return html`<${Panel} title=${[row.author, row.vm_label].filter(Boolean).join(' ')} close=${close}>
    <p class=${row.conflicts_with ? 'cause' : ''}>${row.description}</p>
    <dl>
      <dt>Time</dt><dd>${formatDate(Date.parse(row.time))} ${formatTime(Date.parse(row.time))}</dd>
      <dt>Sequence number</dt><dd>${row.seq && `#${row.seq}`}</dd>
      ${client.command && html`<dt>Client</dt><dd>
        ${client.command} (pid ${client.pid})
        ${parent.command && `, started by ${parent.command}`}
        ${parent.unit && `, unit ${parent.unit}`}
        ${Number.isInteger(parent.login_uid) && `, login ${parent.login_uid}`}
      </dd>`}
      ${row.conflicts_with && html`<dt>Conflict</dt><dd>
        <a href=${routeUrl('conflicts', { conflict: row.seq })}>Transaction failed because of a concurrent change</a></dd>`}
    </dl>
    <p class="links">
      ${client.pid > 0 && html`<a href=${routeUrl('log', { by: client.pid })}>All changes by this process</a>`}
      <a href=${routeUrl('tree', { at: row.seq - 1, path: row.paths?.[0] })}>Tree before this change</a>
    </p>
    <ul class="nodes">
      ${changes.slice(0, 300).map((change) => html`<${NodeChange} change=${change} seq=${row.seq} />`)}
      ${(row.requests ?? []).map((request) => html`<li>${request}</li>`)}
    </ul>
    ${changes.length > 300 && html`<p>${formatNodeCount(changes.length - 300)} not shown. Run <code>vxs show ${name}</code> for the full list.</p>`}
  <//>`;
}

/// A panel next to the main view. On narrow screens it covers the view.
export function Panel({ title, close, children }) {
  return html`<aside aria-label=${title}>
    <header><h2>${title}</h2><a class="close" href=${close} title="Close (Esc)" aria-label="Close">✕</a></header>
    ${children}
  </aside>`;
}

/// Shown instead of an empty result: the error, a loading message or `emptyText`.
export function Placeholder({ error, isComplete, emptyText }) {
  if (error && error.status !== 404) return html`<p class="placeholder error">${error.message}</p>`;
  return html`<p class="placeholder">${isComplete ? emptyText : 'Loading…'}</p>`;
}
