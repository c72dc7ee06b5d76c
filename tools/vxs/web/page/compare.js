// The Compare view: the differences between the trees at two revisions, as in `vxs diff`. The
// revisions default to the ends of the time range.
import { NodeChanges } from './changes.js';
import { useQuery } from './client.js';
import { html } from './preact.js';
import { navigate, routeUrl } from './route.js';
import { Command, formatCount, Placeholder } from './widgets.js';

const maxRows = 2000;
const fieldLabels = { from: 'From revision', to: 'To revision', path: 'Only this subtree' };

export function Compare({ route: { fields } }) {
  const defaults = { from: fields.since || 'HEAD~1', to: fields.until || 'now', path: '/' };
  const { from = defaults.from, to = defaults.to, path } = fields;
  const { rows, error, note, isComplete } = useQuery('diff', { from, to, path }, { maxRows });
  const count = (isMatch) => rows.filter(isMatch).length;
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
      <form class="filters" key=${JSON.stringify([from, to, path])} onSubmit=${submit}>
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
      ${note && html`<p class="note">${note}</p>`}
      ${
        rows.length === 0
          ? html`
              <${Placeholder} error=${error} isComplete=${isComplete}
                emptyText=${error?.message ?? 'The trees are identical.'} />
            `
          : html`
              <p class="totals">
                <b>
                  ${
                    rows.length === maxRows
                      ? `The first ${formatCount(maxRows, 'difference')}`
                      : formatCount(rows.length, 'difference')
                  }
                </b>:
                ${` ${added} added, ${rows.length - added - removed} changed, ${removed} removed`}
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
