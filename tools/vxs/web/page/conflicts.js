// The Conflicts view. Draws each failed transaction as two branches: its own requests, and the
// concurrent changes.
import { useQuery } from './client.js';
import { html } from './preact.js';
import { routeUrl } from './route.js';
import { formatDateTime, parseTime } from './time.js';
import { Expired, Placeholder } from './widgets.js';

const rowHeight = 30;
const mainX = 12;
const branchX = 36;

const describeChange = (row) => `${row.author ?? ''} ${row.description}`.trim();

/// Returns the rows of the graph from top to bottom: the start of the transaction, its requests,
/// the concurrent changes and the failure.
function buildSteps(conflict, changes, others, cause) {
  const { request, path, seq, has_expired: hasExpired } = conflict.conflicts_with;
  const isListed = others.some((row) => row.seq === seq);
  const concurrent = [...(isListed || !cause ? [] : [cause]), ...[...others].reverse()];
  return [
    { at: mainX, text: `${conflict.author} starts the transaction`, seq: conflict.base_seq, isFork: true },
    { at: branchX, text: `${request} ${path}` },
    ...changes.map((change) => ({
      at: branchX,
      text: `${change.op} ${change.path}${change.new_value ? ` = ${change.new_value}` : ''}`,
    })),
    ...(hasExpired ? [{ at: mainX, text: `The conflicting change, #${seq}, has expired`, isCause: true }] : []),
    ...concurrent.map((row) => ({ at: mainX, text: describeChange(row), seq: row.seq, isCause: row.seq === seq })),
    { at: branchX, text: `EAGAIN: the result of ${request} ${path} has changed`, isEnd: true },
  ];
}

function Graph({ steps }) {
  const y = (i) => i * rowHeight + rowHeight / 2;
  const end = steps.length - 1;
  const cause = steps.findIndex((step) => step.isCause);
  return html`<svg class="graph" width="56" height=${steps.length * rowHeight} aria-hidden="true">
    <path class="main" d=${`M${mainX} 0V${steps.length * rowHeight}`} />
    <path class="branch" d=${`M${mainX} ${y(0)}C${branchX} ${y(0)} ${branchX} ${y(0)} ${branchX} ${y(1)}V${y(end)}`} />
    ${cause > 0 && html`<path class="reason" d=${`M${mainX} ${y(cause)}L${branchX} ${y(end)}`} />`}
    ${steps.map((step, i) => html`<circle
      class=${step.isCause || step.isEnd ? 'bad' : step.at === mainX ? 'main' : 'branch'} cx=${step.at} cy=${y(i)} r="5" />`)}
  </svg>`;
}

function Branches({ conflict }) {
  const { seq } = conflict.conflicts_with;
  const details = useQuery('show', { commit: conflict.commit }, { isImmutable: true });
  const others = useQuery('log', { since: conflict.base_seq, until: conflict.seq, limit: 8 }, { isImmutable: true });
  const cause = useQuery(seq === null ? null : 'show', { commit: seq }, { isImmutable: true });
  if (!details.isComplete || !others.isComplete) return html`<${Placeholder} isComplete=${false} />`;
  const steps = buildSteps(conflict, (details.rows[0]?.changes ?? []).slice(0, 12), others.rows, cause.rows[0]);
  return html`<div class="branches">
    <${Graph} steps=${steps} />
    <ol>
      ${steps.map((step) => html`<li class=${step.isCause || step.isEnd ? 'bad' : ''} title=${step.text}>
        ${step.seq ? html`<a href=${routeUrl('conflicts', { conflict: conflict.seq, change: step.seq })}>${step.text}</a>` : step.text}
      </li>`)}
    </ol>
  </div>`;
}

export function Conflicts({ route, conflicts: { rows, expired, error, isComplete, loadMore } }) {
  const open = route.fields.conflict;
  return html`<div class="view conflicts">
    ${rows.length === 0 && html`<${Placeholder} error=${error} isComplete=${isComplete} emptyText="No transaction conflicts in this time range." />`}
    ${rows.map((row) => {
      const isOpen = open === String(row.seq) || (open === undefined && row === rows[0]);
      return html`<section key=${row.commit} class=${isOpen ? 'open' : ''}>
        <a data-row href=${routeUrl('conflicts', { conflict: isOpen ? 0 : row.seq })} aria-expanded=${isOpen}>
          <time>${formatDateTime(parseTime(row.time))}</time>
          <b>${row.author}</b>: transaction failed because
          ${row.conflicts_with?.path ? html` <span class="path">${row.conflicts_with.path}</span> changed` : ' of a concurrent change'}
        </a>
        ${isOpen && row.conflicts_with && html`<${Branches} conflict=${row} />`}
      </section>`;
    })}
    <${Expired} ranges=${expired} />
    ${loadMore && html`<button class="more" onClick=${loadMore}>Load older conflicts</button>`}
    ${rows.length > 0 && html`<p class="placeholder">Conflicts are not recorded while a domain is over its history quota.</p>`}
  </div>`;
}
