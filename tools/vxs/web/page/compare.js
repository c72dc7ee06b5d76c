// The Compare view: the differences between the trees at two revisions, as in `vxs diff`. The
// revisions default to the ends of the time range or, if it has no start, to its last change.
import { listedChanges, NodeChanges } from './changes.js';
import { isUnknown, useQuery } from './client.js';
import { html, useState } from './preact.js';
import { navigate, routeUrl } from './route.js';
import { Command, formatCount, Placeholder, useMessage } from './widgets.js';

const maxRows = 2000;
const maxSearched = 512;
const fieldLabels = { from: 'From revision', to: 'To revision', path: 'Only this subtree' };

/// Returns the revision before the last change that altered a node, or '' during the search. The
/// newest entries are often refusals, domain events or writes of the same value.
function useRevisionBeforeLastChange(isEnabled, filter) {
  const [limit, setLimit] = useState(1);
  const { rows, isComplete } = useQuery(isEnabled ? 'log' : null, { ...filter, patch: 1, limit });
  const last = rows.find((row) => row.seq > 1 && (row.changes ?? row.paths).length > 0);
  if (last) return `${last.seq}^`;
  if (!isComplete) return '';
  if (rows.length < limit || limit >= maxSearched) return 'HEAD~1';
  setLimit(8 * limit);
  return '';
}

export function Compare({ route: { fields } }) {
  const { since, until, to = until || 'now', path } = fields;
  const lacksStart = !fields.from && !since;
  const beforeLast = useRevisionBeforeLastChange(lacksStart, { until: fields.to ?? until, path });
  const defaults = { from: since || beforeLast, to: until || 'now', path: '/' };
  const from = fields.from || defaults.from;
  const { rows, expired, error, note, isComplete } = useQuery(
    from ? 'diff' : null,
    { from, to, path },
    { maxRows, keepsRows: lacksStart },
  );
  const message = useMessage({ error, note });
  const sameText = isUnknown(expired) ? 'The differences are unknown.' : 'The trees are identical.';
  const listed = listedChanges(rows);
  const count = (isMatch) => listed.filter(isMatch).length;
  const added = count((row) => row.op === 'create');
  const removed = count((row) => row.op === 'rm');
  const submit = (event) => {
    event.preventDefault();
    navigate(
      routeUrl(
        'compare',
        Object.fromEntries(
          [...new FormData(event.target)].map(([name, text]) => [name, text.trim()]),
        ),
      ),
    );
  };
  return html`
    <div class="view compare">
      <form class="filters" key=${JSON.stringify([fields.from, to, path])} onSubmit=${submit}>
        ${Object.entries(fieldLabels).map(
          ([name, label]) => html`
            <label>
              ${label}
              <input name=${name} defaultValue=${fields[name] ?? ''} placeholder=${defaults[name]}
                spellcheck=${false} autocomplete="off" />
            </label>
          `,
        )}
        <button>Compare</button>
        <span class="hint">A sequence number, commit, pin, time (22:35) or age (-5m)</span>
        <${Command} name="diff" operands=${[from, to, path]} />
      </form>
      ${!error && message && html`<p class="note">${message}</p>`}
      ${
        rows.length === 0
          ? html`
              <${Placeholder} error=${error} isComplete=${isComplete}
                emptyText=${error ? message : sameText} />
            `
          : html`
              <p class="totals">
                <b>
                  ${rows.length === maxRows && 'The first '}
                  ${formatCount(listed.length, 'difference')}
                </b>:
                ${` ${added} added, ${listed.length - added - removed} changed, ${removed} removed`}
              </p>
            `
      }
      <${NodeChanges}
        changes=${rows}
        linkTo=${(row) =>
          routeUrl('tree', {
            path: row.path,
            at: row.op === 'rm' ? from : to,
            from: row.op === 'rm' ? to : from,
          })}
      />
    </div>
  `;
}
