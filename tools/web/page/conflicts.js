// Transactions that failed, each drawn with both branches: what it did, and what others did meanwhile.
import { Said } from './changes.js';
import { useAnswer } from './client.js';
import { html } from './preact.js';
import { to } from './route.js';
import { clock, date } from './time.js';

const rowHeight = 30;
const mainX = 12;
const branchX = 36;

const textOf = (row) => `${row.who} ${row.what}`.trim();

/// From top to bottom: the moment at which it began, what it did, what others did, and its end.
function stepsOf(conflict, changes, others, cause) {
  const { request, path, seq } = conflict.conflicts_with;
  const isListed = others.some((row) => row.seq === seq);
  const meanwhile = [...(isListed || !cause ? [] : [cause]), ...[...others].reverse()];
  return [
    { at: mainX, text: `${conflict.who} starts the transaction`, seq: conflict.base_seq, isFork: true },
    { at: branchX, text: `${request} ${path}` },
    ...changes.map((change) => ({
      at: branchX,
      text: `${change.op} ${change.path}${change.new_value ? ` = ${change.new_value}` : ''}`,
    })),
    ...meanwhile.map((row) => ({ at: mainX, text: textOf(row), seq: row.seq, isCause: row.seq === seq })),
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
  const shown = useAnswer('show', { commit: conflict.commit }, true);
  const others = useAnswer('log', { since: conflict.base_seq, until: conflict.seq, limit: 8 }, true);
  const cause = useAnswer(seq === null ? null : 'show', { commit: seq }, true);
  if (!shown.isComplete || !others.isComplete) return html`<${Said} isComplete=${false} />`;
  const steps = stepsOf(conflict, (shown.rows[0]?.changes ?? []).slice(0, 12), others.rows, cause.rows[0]);
  return html`<div class="branches">
    <${Graph} steps=${steps} />
    <ol>
      ${steps.map((step) => html`<li class=${step.isCause || step.isEnd ? 'bad' : ''} title=${step.text}>
        ${step.seq ? html`<a href=${to('conflicts', { conflict: conflict.seq, change: step.seq })}>${step.text}</a>` : step.text}
      </li>`)}
    </ol>
  </div>`;
}

export function Conflicts({ route, conflicts: { rows, error, isComplete } }) {
  const open = route.fields.conflict;
  return html`<div class="view conflicts">
    ${rows.length === 0 && html`<${Said} error=${error} isComplete=${isComplete} nothing="No transaction conflicts in the history." />`}
    ${rows.map((row) => {
      const isOpen = open === String(row.seq) || (open === undefined && row === rows[0]);
      return html`<section key=${row.commit} class=${isOpen ? 'open' : ''}>
        <a data-row href=${to('conflicts', { conflict: isOpen ? 0 : row.seq })} aria-expanded=${isOpen}>
          <time>${date(Date.parse(row.time))} ${clock(Date.parse(row.time))}</time>
          <b>${row.who}</b>: transaction failed because
          ${row.conflicts_with?.path ? html` <span class="path">${row.conflicts_with.path}</span> changed` : ' of a concurrent change'}
        </a>
        ${isOpen && row.conflicts_with && html`<${Branches} conflict=${row} />`}
      </section>`;
    })}
    ${rows.length > 0 && html`<p class="said">The history keeps the last 50 conflicts of each domain. Conflicts are not recorded while a domain is over its history quota.</p>`}
  </div>`;
}
