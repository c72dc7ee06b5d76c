// Changes as a list, and one of them with all that it did.
import { useAnswer } from './client.js';
import { html } from './preact.js';
import { to } from './route.js';
import { clock, date } from './time.js';

/// What `show` finds it by.
const nameOf = (row) => row.seq ?? row.commit;

export const nodes = (count) => `${count} ${count === 1 ? 'node' : 'nodes'}`;

/// One line each, newest first, with the day where it changes. A click opens the change beside the view.
export function Changes({ rows, route }) {
  let day = '';
  return html`<div class="changes">
    ${rows.map((row) => {
      const ms = Date.parse(row.time);
      const isNewDay = date(ms) !== day;
      day = date(ms);
      const name = String(nameOf(row));
      const isOpen = route.fields.change === name;
      return html`${isNewDay && html`<h3 key=${day}>${day}</h3>`}
        <a
          key=${row.commit + name}
          data-row
          class=${`change ${isOpen ? 'open' : ''} ${row.conflicts_with ? 'bad' : ''}`}
          href=${to(route.view, { ...route.fields, change: name })}
        >
          <time>${clock(ms)}</time>
          <span class="who">${row.who}</span>
          <span class="vm">${row.vm}</span>
          <span class="what" title=${row.what}>${row.what}</span>
        </a>`;
    })}
  </div>`;
}

/// "pid=812 uid=0 command=xl" as {pid, uid, command}.
const fieldsOf = (peer = '') =>
  Object.fromEntries(peer.split(' ').map((field) => [field.split('=')[0], field.slice(field.indexOf('=') + 1)]));

const value = (text) => (text === '' ? html`<i>empty</i>` : html`<q>${text}</q>`);

function NodeChange({ change, seq }) {
  const { old_value: before, new_value: after, old_permissions: had, new_permissions: has } = change;
  return html`<li class=${change.op}>
    <a href=${to('tree', { path: change.path, at: change.op === 'rm' ? seq - 1 : seq })}>${change.path}</a>
    <div>
      ${before !== undefined && before !== after && html`<del>${value(before)}</del>`}
      ${after !== undefined && before !== after && html`<ins>${value(after)}</ins>`}
      ${had !== has && html`<small>permissions ${had} ${had && has && '→'} ${has}</small>`}
    </div>
  </li>`;
}

/// The panel of one change.
export function Change({ name, close }) {
  const { rows, error, isComplete } = useAnswer('show', { commit: name }, true);
  const [row] = rows;
  if (!row) return html`<${Panel} title=${`Change ${name}`} close=${close}>
    <${Said} error=${error} isComplete=${isComplete} nothing="This change is no longer in the history." />
  <//>`;
  const client = fieldsOf(row.peer);
  const starter = fieldsOf(row.started_by);
  const changes = row.changes ?? [];
  return html`<${Panel} title=${`${row.who} ${row.vm}`} close=${close}>
    <p class=${row.conflicts_with ? 'cause' : ''}>${row.what}</p>
    <dl>
      <dt>Time</dt><dd>${date(Date.parse(row.time))} ${clock(Date.parse(row.time))}</dd>
      <dt>Sequence number</dt><dd>${row.seq && `#${row.seq}`}</dd>
      ${client.command && html`<dt>Client</dt><dd>
        ${client.command} (pid ${client.pid})
        ${starter.command && `, started by ${starter.command}`}
        ${starter.unit && `, unit ${starter.unit}`}
        ${starter.login && `, login ${starter.login}`}
      </dd>`}
      ${row.conflicts_with && html`<dt>Conflict</dt><dd>
        <a href=${to('conflicts', { conflict: row.seq })}>Transaction failed because of a concurrent change</a></dd>`}
    </dl>
    <p class="links">
      ${client.pid && html`<a href=${to('log', { by: client.pid })}>All changes by this process</a>`}
      <a href=${to('tree', { at: row.seq - 1, path: row.paths?.[0] })}>Tree before this change</a>
    </p>
    <ul class="nodes">
      ${changes.slice(0, 300).map((change) => html`<${NodeChange} change=${change} seq=${row.seq} />`)}
      ${(row.requests ?? []).map((request) => html`<li>${request}</li>`)}
    </ul>
    ${changes.length > 300 && html`<p>${nodes(changes.length - 300)} not shown. Run <code>vxs show ${name}</code> for the full list.</p>`}
  <//>`;
}

/// What is beside the view; on a phone, over it.
export function Panel({ title, close, children }) {
  return html`<aside aria-label=${title}>
    <header><h2>${title}</h2><a class="close" href=${close} title="Close (Esc)" aria-label="Close">✕</a></header>
    ${children}
  </aside>`;
}

/// In the place of an answer that has no rows: why.
export function Said({ error, isComplete, nothing }) {
  if (error && error.status !== 404) return html`<p class="said error">${error.message}</p>`;
  return html`<p class="said">${isComplete ? nothing : 'Loading…'}</p>`;
}
