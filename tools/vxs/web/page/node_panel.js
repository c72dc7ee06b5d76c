// The panel for one node of the Tree view: its value, its last change as in `vxs blame`, and the
// recent changes at and below it.
import { ChangeList, revisionBefore } from './changes.js';
import { useQuery } from './client.js';
import { Placeholder } from './limits.js';
import { html } from './preact.js';
import { nameChange } from './races.js';
import { routeUrl, urlWith } from './route.js';
import { isExternalRepository, isReport } from './session.js';
import { formatDateTime, parseTime } from './time.js';
import { Command, Panel, Permissions, Value } from './widgets.js';

const maxListedChanges = 20;

export const StaleTag = ({ node }) =>
  node.may_be_stale &&
  html`
    <span class="tag"
      title="A guest was over its history quota, so its latest changes are missing.">
      may be stale
    </span>
  `;

/// The change that set the value or, with the `prefix` "permissions_", the permissions.
function LastChange({ node, prefix = '' }) {
  const [seq, author, time, overwrites] = ['seq', 'author', 'time', 'overwrites'].map(
    (name) => node[prefix + name],
  );
  if (seq === null) return html`<i class="muted">A change that the history lacks</i>`;
  return html`
    <a href=${urlWith({ change: seq })}>#${seq}</a> by ${author}${' '}
    <time>${formatDateTime(parseTime(time))}</time>
    ${overwrites.map((other) => html`<div class="what">▲ Overwrote ${nameChange(other)}</div>`)}
  `;
}

const NodeFacts = ({ node }) => html`
  <dl>
    <dt>Value</dt>
    <dd><${Value} path=${node.path} value=${node.value} /> <${StaleTag} node=${node} /></dd>
    <dt>Last change</dt>
    <dd class="blame"><${LastChange} node=${node} /></dd>
    <dt>Permissions</dt>
    <dd><${Permissions} text=${node.permissions} /></dd>
    ${
      node.permissions_seq !== node.seq &&
      html`<dt>Permissions set in</dt><dd><${LastChange} node=${node} prefix="permissions_" /></dd>`
    }
  </dl>
`;

/// `seq` is the sequence number of the revision `at`, once it is known.
export function NodePanel({ tree: { at, isFixed, selected: path }, seq, route }) {
  const options = { isImmutable: isFixed, keepsRows: true };
  const blameOptions = { at: at || 'now', 'no-children': true };
  const blame = useQuery('blame', { ...blameOptions, path }, options);
  const [node] = blame.rows;
  const changes = useQuery('log', { path, until: at, limit: maxListedChanges }, options);
  // The last change of a node that does not exist is its removal.
  const last = node ?? changes.rows.find((row) => !row.refusal);
  const close = urlWith({ path: '' });
  if (blame.error?.kind === 'invalid')
    return html`<${Panel} title=${path} close=${close}><${Placeholder} query=${blame} /><//>`;
  return html`
    <${Panel} kind="node-panel" title=${path} close=${close}>
      ${node ? html`<${NodeFacts} node=${node} />` : html`<${Placeholder} query=${blame} />`}
      <p class="links">
        ${
          last?.seq > 1 &&
          html`
            <a href=${routeUrl('tree', { path, at: revisionBefore(last) })}>
              ‹ Before the last change
            </a>
          `
        }
        ${at && html`<a href=${routeUrl('tree', { path, until: '' })}>Current version</a>`}
      </p>
      <${Command} name="blame" options=${blameOptions} operands=${[path]} />
      ${
        at &&
        node &&
        seq &&
        !isReport() &&
        !blame.isStale &&
        html`
          <p class="muted">
            To preview restoring this subtree, run on the host that recorded this history:
          </p>
          <${Command} name="restore" options=${{ at: seq }} operands=${[node.path]}
            prefix=${isExternalRepository() ? 'vxs' : null} />
        `
      }
      <h3>Recent changes to this subtree</h3>
      <${ChangeList} rows=${changes.rows} route=${route} />
      ${
        changes.rows.length === 0 &&
        html`<${Placeholder} query=${changes} emptyText="No changes in the history." />`
      }
      ${
        changes.rows.length === maxListedChanges &&
        html`<p><a href=${routeUrl('log', { path, since: '', until: at })}>Older changes</a></p>`
      }
    <//>
  `;
}
