// The parts of the change panel that describe a transaction, a race, a refusal or watches. `row` is
// the result of `vxs show`.
import { useQuery } from './client.js';
import { Placeholder } from './limits.js';
import { html, useLayoutEffect, useRef, useState } from './preact.js';
import {
  collisionsOf,
  describeOutcome,
  isAttempt,
  kindOf,
  kinds,
  nameChange,
  raceClass,
} from './races.js';
import { routeUrl, urlWith } from './route.js';
import { formatMicroseconds, formatTime, parseTime } from './time.js';
import { capitalise, classes, Command, formatCount, Permissions } from './widgets.js';

const maxListedWatches = 500;

const ChangeLink = ({ change }) =>
  change.seq && !change.is_removed
    ? html`<a href=${urlWith({ change: change.seq })}>${nameChange(change)}</a>`
    : nameChange(change);

const Cause = ({ change }) =>
  change.request === 'DUPLICATE_NAME'
    ? html`
        <p>
          <${ChangeLink} change=${change} />${' '}
          gave another domain the same name, in${' '}
          <q>${change.path}</q>
        </p>
      `
    : html`
        <p>
          The reply to${' '}
          <q>${change.request} ${change.path}</q>${' '}
          was invalidated by${' '}
          <${ChangeLink} change=${change} />
        </p>
      `;

/// Explains why a transaction failed, or what it overwrote.
export function Outcome({ row }) {
  const kind = kindOf(row);
  if (!isAttempt(row) && kind !== 'overwrite') return null;
  return html`
    <section class=${`outcome is-${kind}`}>
      <h3>${kinds[kind].join(' ')}${kind === 'conflict' && ' (EAGAIN)'}</h3>
      ${collisionsOf(row).map((change) =>
        kind === 'overwrite'
          ? html`<p>Overwrote <${ChangeLink} change=${change} /> in <q>${change.path}</q></p>`
          : html`<${Cause} change=${change} />`,
      )}
    </section>
  `;
}

const NodeLogLink = ({ path, seq }) => html`
  <a href=${routeUrl('log', { path, change: seq })} title="Show the log of this path">
    <q>${path}</q>
  </a>
`;

/// Shows the suspicions and notes, with links to the other side.
export const Races = ({ row }) =>
  row.races.map(
    (race) => html`
      <section class=${`outcome ${raceClass(race)}`}>
        <h3>${race.kind === 'suspicion' ? kinds.suspicion.join(' ') : 'Note'}</h3>
        <p>${capitalise(race.message)}.</p>
        <p>
          See <${ChangeLink} change=${race} />, or the log of${' '}
          <${NodeLogLink} path=${race.path} seq=${row.seq} />
        </p>
      </section>
    `,
  );

/// Rows for the panel's description list, like the next two components.
export const WatchFacts = ({ row }) => html`
  <dt>Watched</dt>
  <dd>
    ${row.paths.map((path) => html`<div><${NodeLogLink} path=${path} seq=${row.seq} /></div>`)}
  </dd>
  <dt>Connection</dt>
  <dd>${row.connection}</dd>
  <dt>Other watches</dt>
  <dd>
    <${RegisteredWatches} key=${row.seq} at=${row.seq} by=${row.client}>Of this client<//>
  </dd>
`;

export function RefusalFacts({ row }) {
  const { request, path, error, quota, limit } = row.refusal;
  const denial = row.details?.denial;
  if (kindOf(row) === 'omitted') return null; // The description has the count and the subtree.
  if (request === 'RING') return null; // This is no request, and the description has the reason.
  return html`
    <dt>Request</dt>
    <dd><q>${request} ${path}</q></dd>
    <dt>Error</dt>
    <dd>${error}${quota && `, quota ${quota}${limit === null ? '' : ` (limit ${limit})`}`}</dd>
    ${
      denial &&
      html`
        <dt>Denied by</dt>
        <dd><${NodeLogLink} path=${denial.path} seq=${row.seq} /></dd>
        <dt>Permissions</dt>
        <dd><${Permissions} text=${denial.permissions} /></dd>
        <dt>Set in</dt>
        <dd><${ChangeLink} change=${{ seq: denial.set_seq, client: denial.set_by }} /></dd>
      `
    }
  `;
}

export function TransactionFacts({ row }) {
  const {
    id,
    start_time: start,
    duration_us: duration,
    start_seq: startSeq,
    rebased_to_seq: rebasedTo,
    ...rest
  } = row.transaction;
  const revision = (at) => html`<a href=${routeUrl('tree', { at, path: row.paths[0] })}>#${at}</a>`;
  return html`
    <dt>Transaction</dt>
    <dd>
      ${id}
      ${rest.is_merge && ', merged'}
      ${duration !== null && `, open for ${formatMicroseconds(duration)}`}
    </dd>
    <dt>Started</dt>
    <dd>
      ${formatTime(parseTime(start)) || 'time not recorded'}
      ${startSeq !== null && html`, on revision ${revision(startSeq)}${!start && ' or earlier'}`}
      ${rebasedTo !== null && html`, rebased to ${revision(rebasedTo)}`}
    </dd>
    ${rest.overwrites === null && !isAttempt(row) && html`<dt>Overwrites</dt><dd>not recorded</dd>`}
    ${rest.overwrites_truncated && html`<dt>Overwrites</dt><dd>truncated: there may be others</dd>`}
  `;
}

/// A list of limited height that scrolls to its highlighted item whenever `seq` changes.
function Sequence({ kind, label, seq, children }) {
  const list = useRef();
  useLayoutEffect(() => {
    const item = list.current.querySelector('.involved, [aria-current]');
    list.current.scrollTop = item ? item.offsetTop - list.current.clientHeight / 2 : 0;
  }, [seq]);
  return html`
    <ol class=${`sequence ${kind}`} tabindex="0" aria-label=${label} ref=${list}>${children}</ol>
  `;
}

/// Requests have an order but no times, so they are never interleaved with other clients' changes.
export function Requests({ row }) {
  const { steps, unlisted_step_count: unlisted } = row.details;
  const isInvolved = ({ op, path }) =>
    collisionsOf(row).some((other) =>
      other.request
        ? other.path === path && other.request.toLowerCase().replace(/^set_|_part$/, '') === op
        : (other.path === path && ['write', 'mkdir', 'perms'].includes(op)) ||
          (op === 'rm' && `${other.path}/`.startsWith(`${path}/`)),
    );
  return html`
    <h3>Requests, in order</h3>
    ${
      steps === null
        ? html`<p class="muted">Not recorded.</p>`
        : html`
            <${Sequence} kind="steps-taken" label="Requests" seq=${row.seq}>
              ${steps.map(
                (step) => html`
                  <li class=${classes(isInvolved(step) && `involved is-${kindOf(row)}`)}>
                    <span>${step.op}${isInvolved(step) && ` ${kinds[kindOf(row)][0]}`}</span>
                    <span>
                      <q>${step.path}</q>
                      ${
                        step.value !== null &&
                        html`${' '}
                          <q class="value">${step.value}</q>
                        `
                      }${step.error && html` <q class="error">${step.error}</q>`}
                    </span>
                  </li>
                `,
              )}
            <//>
          `
    }
    ${
      unlisted > 0 &&
      html`<p class="muted">Truncated: ${formatCount(unlisted, 'more request')}.</p>`
    }
  `;
}

export function Attempts({ row }) {
  const { attempts, attempts_truncated: isTruncated } = row.details;
  if (attempts.length === 0)
    return (
      row.conflicts_with &&
      html`
        <h3>Attempts</h3>
        <p class="muted">${row.transaction.start_time ? 'No retry was found.' : 'Not recorded.'}</p>
      `
    );
  return html`
    <h3>Attempts <small>inferred from the connection and the first request</small></h3>
    <${Sequence} kind="attempts" label="Attempts" seq=${row.seq}>
      ${attempts.map(
        (attempt) => html`
          <li aria-current=${attempt.seq === row.seq ? 'true' : null}>
            <span>
              ${attempt.attempt}.${' '}
              <a href=${urlWith({ change: attempt.seq })}>#${attempt.seq}</a>
            </span>
            <span>${describeOutcome({ ...attempt, transaction: attempt }) || 'committed'}</span>
          </li>
        `,
      )}
    <//>
    ${isTruncated && html`<p class="muted">Truncated: there are more attempts.</p>`}
  `;
}

const WatchedPath = ({ watch }) => html`
  <q>${watch.path}</q>
  ${Number.isInteger(watch.depth) && html` <small>depth ${watch.depth}</small>`}
`;

/// Expands to the watches of the client `by`, or of all clients, at a revision.
function RegisteredWatches({ at, by, children }) {
  const [isOpen, setOpen] = useState(false);
  const query = useQuery(
    isOpen ? 'watches' : null,
    { at, by },
    { isImmutable: true, maxRows: maxListedWatches },
  );
  const { rows } = query;
  return html`
    <details class="watches" onToggle=${(event) => setOpen(event.target.open)}>
      <summary>${children}</summary>
      ${by && html`<small>All watches of this client at #${at}:</small>`}
      ${rows.length === 0 && html`<${Placeholder} query=${query} emptyText="No watches." />`}
      <ul class="paths">
        ${rows.map(
          (watch) => html`<li>${!by && `${watch.client} `}<${WatchedPath} watch=${watch} /></li>`,
        )}
      </ul>
      ${
        rows.length === maxListedWatches &&
        html`
          <p class="muted">Truncated. This command lists all:</p>
          <${Command} name="watches" options=${{ at, by }} />
        `
      }
    </details>
  `;
}

export function MatchingWatches({
  row: {
    seq,
    watches: { coverage, matches, denied, notes },
  },
}) {
  if (coverage === 'not_recorded')
    return html`<h3>Matching watches</h3><p class="muted">Not recorded.</p>`;
  return html`
    <h3>Matching watches <small>delivery is not recorded</small></h3>
    ${matches.length + denied.length === 0 && html`<p class="muted">No recorded watch matched.</p>`}
    ${[...matches, ...denied].map(
      (watch) => html`
        <${RegisteredWatches} at=${seq} by=${watch.client}>
          ${watch.client}${' '}
          <${WatchedPath} watch=${watch} />
          ${denied.includes(watch) && html` <b class="error">not fired: no read permission</b>`}
        <//>
      `,
    )}
    ${notes.map((note) => html`<p class="muted">Note: ${note}</p>`)}
    ${seq && html`<${RegisteredWatches} key="all" at=${seq}>All watches at #${seq}<//>`}
  `;
}
