// The Compare view: the differences between the trees at two revisions or between the starts of two
// VMs, as in `vxs diff`. The revisions default to the ends of the time range or, if it has no
// start, to its last change.
import { useQuery } from './client.js';
import { Placeholder } from './limits.js';
import { NodeChanges } from './node_changes.js';
import { html, useState } from './preact.js';
import { navigate, routeUrl } from './route.js';
import { formatDateTime, parseTime } from './time.js';
import { instanceKey, vmLabel } from './vms.js';
import { Command, formatCount } from './widgets.js';

const maxSearched = 512;
const maxSuggestedVms = 100;

/// Returns the revision before the last change that altered a node, or '' during the search. The
/// newest entries are often refusals, domain events or writes of the same value.
function useRevisionBeforeLastChange(isEnabled, filter) {
  const [limit, setLimit] = useState(1);
  const { rows, isComplete } = useQuery(
    isEnabled ? 'log' : null,
    { ...filter, patch: 1, limit },
    { isLookup: true },
  );
  const last = rows.find((row) => row.seq > 1 && (row.changes ?? row.paths).length > 0);
  if (last) return `${last.seq}^`;
  if (!isComplete) return '';
  if (rows.length < limit || limit >= maxSearched) return 'HEAD~1';
  setLimit(8 * limit);
  return '';
}

/// `inputs` maps the name of each field to its label and placeholder. `command` is that of the
/// result.
function CompareForm({ fields, inputs, hint, command, children }) {
  const { starts } = fields;
  const submit = (event) => {
    event.preventDefault();
    const typed = [...new FormData(event.target)].map(([name, text]) => [name, text.trim()]);
    navigate(routeUrl('compare', { starts, ...Object.fromEntries(typed) }));
  };
  return html`
    <form class="filters" key=${JSON.stringify([fields.from, fields.to, fields.path])}
      onSubmit=${submit}>
      ${Object.entries(inputs).map(
        ([name, [label, placeholder]]) => html`
          <label>
            ${label}
            <input name=${name} defaultValue=${fields[name] ?? ''} placeholder=${placeholder}
              list=${starts && 'starts'} spellcheck=${false} autocomplete="off"
              autocapitalize="off" />
          </label>
        `,
      )}
      <button>Compare</button>
      <a href=${routeUrl('compare', { starts: starts ? '' : 1 })}>
        ${starts ? 'Compare two revisions' : 'Compare two VM starts'}
      </a>
      <span class="hint">${hint}</span>
      ${command}${children}
    </form>
  `;
}

/// `linkTo` is for the differences between two trees.
function Differences({ query, linkTo }) {
  const { rows, isComplete, isStale } = query;
  const emptyText = query.error ? null : 'No differences.';
  if (rows.length === 0 || !(isComplete || isStale))
    return html`<${Placeholder} query=${query} emptyText=${emptyText} />`;
  const isStarts = rows[0].schema.startsWith('start_diff/');
  const count = (op) => rows.filter((row) => row.op === op).length;
  const [added, removed] = [count('create'), count('rm')];
  const changed = rows.length - added - removed;
  const format = (number) => number.toLocaleString('en');
  return html`
    <p class="totals">
      <b>${formatCount(rows.length, 'difference')}</b>
      ${
        isStarts
          ? ' between the two starts, earliest first'
          : `: ${format(added)} added, ${format(changed)} changed, ${format(removed)} removed`
      }
    </p>
    <${NodeChanges} changes=${rows} isOrdered=${isStarts} linkTo=${isStarts ? null : linkTo} />
  `;
}

function Revisions({ fields }) {
  const { since, until, to = until || 'now', path } = fields;
  const lacksStart = !fields.from && !since;
  const beforeLast = useRevisionBeforeLastChange(lacksStart, { until: fields.to ?? until, path });
  const from = fields.from || since || beforeLast;
  const query = useQuery(from ? 'diff' : null, { from, to, path }, { keepsRows: lacksStart });
  const inputs = {
    from: ['From revision', since || beforeLast],
    to: ['To revision', until || 'now'],
    path: ['Only this subtree', '/'],
  };
  const linkTo = ({ op, path: node }) =>
    routeUrl('tree', { path: node, at: op === 'rm' ? from : to, from: op === 'rm' ? to : from });
  return html`
    <${CompareForm} fields=${fields} inputs=${inputs}
      hint="A sequence number, commit, pin, time (22:35) or age (-5m)"
      command=${from && html`<${Command} name="diff" operands=${[from, to, path]} />`} />
    <${Differences} key=${`${fields.from} ${to} ${path}`} query=${query} linkTo=${linkTo} />
  `;
}

const describe = (instance) =>
  `${vmLabel(instance)} ${formatDateTime(parseTime(instance.start_time), false)}: ` +
  instance.summary;

/// Names the instance that a VM argument selects.
function ChosenStart({ sign, vm }) {
  const [instance] = useQuery('why', { vm }, { isLookup: true, isBackground: true }).rows;
  return instance && html`<p class="start">${sign} ${describe(instance)}</p>`;
}

function Starts({ fields }) {
  const { from, to, since, until } = fields;
  const isChosen = from && to;
  const query = useQuery(isChosen ? 'diff' : null, { starts: 1, from, to });
  const { rows: instances } = useQuery(
    'vms',
    { since, until, limit: maxSuggestedVms },
    { isImmutable: true, isLookup: true },
  );
  const inputs = { from: ['First VM', 'web1'], to: ['Second VM', 'web2'] };
  const command = html`
    <${Command} name="diff" options=${{ starts: true }} operands=${[from, to]} />
  `;
  return html`
    <${CompareForm} fields=${fields} inputs=${inputs}
      hint="A name, a domid or an earlier start (web1@22:35)"
      command=${isChosen && command}>
      <datalist id="starts">
        ${instances.map(
          (instance) => html`<option value=${instanceKey(instance)}>${describe(instance)}</option>`,
        )}
      </datalist>
    <//>
    ${
      isChosen
        ? html`
            <${ChosenStart} sign="−" vm=${from} />
            <${ChosenStart} sign="+" vm=${to} />
            <${Differences} key=${`${from} ${to}`} query=${query} />
          `
        : html`<p class="placeholder">Choose two starts, such as a good one and a failed one.</p>`
    }
  `;
}

export const Compare = ({ route: { fields } }) => html`
  <div class="view compare"><${fields.starts ? Starts : Revisions} fields=${fields} /></div>
`;
