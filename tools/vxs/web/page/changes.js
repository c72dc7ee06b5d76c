// Lists of changes and of changed nodes, and the panel that shows one commit.
import { useQuery } from './client.js';
import { GraphCell } from './graph.js';
import { Placeholder } from './limits.js';
import { NodeChanges } from './node_changes.js';
import { html, useLayoutEffect, useState } from './preact.js';
import {
  counterpartsOf,
  describeOutcome,
  isAttempt,
  isWatch,
  kindOf,
  kinds,
  nameRace,
  raceClass,
} from './races.js';
import { routeUrl, urlWith } from './route.js';
import {
  formatDate,
  formatDateTime,
  formatDuration,
  formatTime,
  parseTime,
  zoneName,
} from './time.js';
import {
  Attempts,
  MatchingWatches,
  Outcome,
  Races,
  RefusalFacts,
  Requests,
  TransactionFacts,
  WatchFacts,
} from './transaction_details.js';
import { instanceKey, parseVmLabel } from './vms.js';
import { classes, Command, Panel } from './widgets.js';
import { domainPath, explainPermissions, parseDevicePath } from './xen.js';

/// Returns the revision that identifies a change for `vxs show`.
export const revisionOf = (row) => String(row.seq ?? row.commit);
/// Returns the revision before a change. The numbers before a gap have no tree.
export const revisionBefore = (row) => (row.op === 'gap' ? `${revisionOf(row)}^` : row.seq - 1);
const dayOf = (row) => formatDate(parseTime(row.time));

/// The description of a shutdown is its `Domain-Event:` trailer, which is a stored format.
const crashEvents = new Set(['shutdown crash', 'shutdown watchdog']);

const isReconnection = ({ refusal }) => refusal?.request === 'RING' && refusal.error === 'EISCONN';

/// Whether a change is an error report, a refused request or a crash.
const isFailure = (row) =>
  row.is_error ||
  (row.op === 'refused' && !isReconnection(row)) ||
  (row.op === 'shutdown' && crashEvents.has(row.description));

const describe = ({ op, description }) =>
  op === 'perms'
    ? description.replace(/(?<= )[nrwb]\d[\w#,]*$/, (text) => `(${explainPermissions(text)})`)
    : description;

const minRepeats = 5;

const isWithin = (path, root) => root === '/' || `${path}/`.startsWith(`${root}/`);

/// Groups the writes that one client repeats to the same nodes on one day, such as a counter, at
/// the position of the newest. Returns an array of groups, each an array of changes. Any other
/// entry for one of the nodes ends a group. Errors, races and the steps of a device's handshake are
/// never grouped. Set `isVmLog` if `rows` lacks other clients' writes outside a VM's own nodes.
/// A group has `isPartial` if it may continue beyond `rows`, according to `hasOlder` and
/// `hasNewer`.
export function groupRepeats(rows, { isVmLog, hasOlder, hasNewer } = {}) {
  const repeats = new Map();
  const causes = new Set(rows.flatMap(counterpartsOf).map(({ seq }) => seq));
  const isInRace = (row) =>
    isAttempt(row) ||
    row.transaction?.is_merge ||
    row.transaction?.attempt ||
    row.races?.length > 0 ||
    causes.has(row.seq);
  const groupOf = rows.map((row) => {
    const isAlone =
      row.op !== 'write' ||
      isFailure(row) ||
      isInRace(row) ||
      row.paths.some(
        (path) =>
          parseDevicePath(path).key ||
          (isVmLog && row.domid > 0 && !isWithin(path, domainPath(row.domid))),
      );
    const key = isAlone ? null : JSON.stringify([dayOf(row), row.client, row.paths]);
    const roots = row.op === 'gap' ? ['/'] : row.paths;
    for (const [other, [{ paths }]] of repeats) {
      if (other !== key && paths.some((path) => roots.some((root) => isWithin(path, root))))
        repeats.delete(other);
    }
    if (isAlone) return [row];
    if (!repeats.has(key)) repeats.set(key, []);
    repeats.get(key).push(row);
    return repeats.get(key);
  });
  for (const group of repeats.values())
    group.isPartial = hasOlder && dayOf(group[0]) === dayOf(rows.at(-1));
  if (hasNewer) for (const group of groupOf) group.isPartial = true;
  return rows.flatMap((row, i) =>
    groupOf[i].length < minRepeats ? [[row]] : groupOf[i][0] === row ? [groupOf[i]] : [],
  );
}

/// Labels a transaction that failed, overwrote a change or is a retry, and any sign of a race.
export function OutcomeTag({ row }) {
  const attempt = row.transaction?.attempt;
  const text = [attempt && `attempt ${attempt}`, describeOutcome(row)].filter(Boolean).join(': ');
  const races = (row.races ?? []).map(
    (race) => html`
      <b class=${`outcome-tag ${raceClass(race)}`} title=${race.message}>${nameRace(race)}</b>${' '}
    `,
  );
  return [
    text &&
      html`
      <b class=${`outcome-tag is-${kindOf(row)}`} title=${attempt && 'Retries are inferred'}>
        ${kinds[kindOf(row)][0]} ${text}
      </b>${' '}
    `,
    ...races,
  ];
}

function ChangeRow({ row, cell, route }) {
  const name = revisionOf(row);
  return html`
    <a data-row
      class=${classes('change', route.fields.change === name && 'open', isFailure(row) && 'bad')}
      href=${urlWith({ change: name })}>
      ${cell && html`<${GraphCell} ...${cell} />`}
      <span class="seq">${row.seq && `#${row.seq}`}</span>
      <time>${formatTime(parseTime(row.time))}</time>
      <span class="author">${row.client ?? row.author}</span>
      <span class="vm">${row.vm_label}</span>
      <span class="description" title=${row.description}>
        <${OutcomeTag} row=${row} />
        ${describe(row)}
      </span>
    </a>
  `;
}

function RepeatedChange({ rows, cell, route }) {
  const [isOpen, setOpen] = useState(false);
  const hidesSelection = rows.slice(1).some((row) => revisionOf(row) === route.fields.change);
  useLayoutEffect(() => void (hidesSelection && setOpen(true)), [hidesSelection]);
  const title = 'Show or hide the repeated writes';
  const period = parseTime(rows[0].time) - parseTime(rows.at(-1).time);
  return html`
    <div class="repeats">
      <${ChangeRow} row=${rows[0]} cell=${cell} route=${route} />
      <button aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}
        title=${rows.isPartial ? `${title}. There may be more than those loaded` : title}>
        ×${rows.length}${rows.isPartial && '+'}
        ${period > 0 && html` <small>in ${formatDuration(period)}</small>`}
      </button>
      ${
        isOpen &&
        html`
          <div>
            ${rows
              .slice(1)
              .map((row) => html`<${ChangeRow} key=${row.seq} row=${row} route=${route} />`)}
          </div>
        `
      }
    </div>
  `;
}

/// Lists changes one per row, newest first, with a heading for each day. Pass `rows`, or `groups`
/// from groupRepeats(), and optionally `cells` from layOutGraph(). Clicking a row opens the side
/// panel.
export function ChangeList({ rows, groups = rows.map((row) => [row]), cells, route }) {
  // A group keeps its key, and so stays open, while rows arrive at one end and leave at the other.
  const counts = new Map();
  const groupKey = (row) => {
    const name = dayOf(row) + row.client + row.paths;
    counts.set(name, (counts.get(name) ?? 0) + 1);
    return `${name} ${counts.get(name)}`;
  };
  return html`
    <div class="changes">
      ${groups.flatMap((group, i) => {
        const [row] = group;
        const day = dayOf(row);
        return [
          day &&
            (i === 0 || day !== dayOf(groups[i - 1][0])) &&
            html`<h3 key=${`${day} ${i}`}>${day}</h3>`,
          group.length === 1
            ? html`
                <${ChangeRow} key=${`${row.commit ?? row.connection} ${row.seq}`} row=${row}
                  cell=${cells?.[i]}
                  route=${route} />
              `
            : html`
                <${RepeatedChange} key=${groupKey(row)} rows=${group}
                  cell=${cells?.[i]} route=${route} />
              `,
        ];
      })}
    </div>
  `;
}

/// Returns the newest change up to `fields.until`, if `isEnabled`. The log lists the older records
/// of an aggregate commit first, so the search continues past them.
export function useNewestChange(isEnabled, fields, options) {
  const { rows } = useQuery(isEnabled ? 'log' : null, { ...fields, limit: 1 }, options);
  const mayBeOlder = rows[0]?.aggregated || rows[0]?.seq === null;
  const more = useQuery(
    mayBeOlder ? 'log' : null,
    { ...fields, limit: 500 },
    { ...options, isLookup: true },
  );
  return more.rows.reduce((newest, row) => (row.seq > newest.seq ? row : newest), rows[0]);
}

/// Links to the changes before and after `seq`. `urlFor(seq)` returns the URL for one of them. Set
/// `isNewest` if there can be no later change, and `graph` to include failed attempts.
export function Steppers({ seq, urlFor, isNewest = false, graph = false }) {
  const previous = useNewestChange(
    seq > 1,
    { graph, until: seq - 1 },
    { isImmutable: true, isLookup: true },
  );
  // The log is newest first, and many sequence numbers have no commit. Search a window after `seq`,
  // and widen it while it is empty.
  const [widened, setWidened] = useState({});
  const width = widened.seq === seq ? widened.width : 16;
  const later = useQuery(
    seq && !isNewest ? 'log' : null,
    {
      graph,
      since: seq,
      until: seq + width,
    },
    { isLookup: true },
  );
  if (later.isComplete && later.rows.length === 0 && width < 65_536)
    setWidened({ seq, width: 16 * width });
  const next = later.isComplete ? later.rows.findLast((row) => row.seq > seq) : null;
  // Each link keeps the focus while it is disabled, so that Enter can be pressed repeatedly.
  const link = (row, text) => html`
    <a class="button" role="link" tabindex="0" aria-disabled=${!row?.seq}
      href=${row?.seq && urlFor(row.seq)}>
      ${text}
    </a>
  `;
  return html`<span class="steppers">${link(previous, '‹ Previous')}${link(next, 'Next ›')}</span>`;
}

/// Returns the VM argument for the instance that a change concerns, or null. The last changes of a
/// domain come after its removal from the tree.
function useInstanceOf(row) {
  const label = parseVmLabel(row.vm_label);
  const { rows } = useQuery(
    label && 'vms',
    { vm: `dom${label?.domid}`, at: revisionOf(row), limit: 1 },
    { isImmutable: true, isLookup: true },
  );
  return rows.length > 0 ? instanceKey(rows[0]) : null;
}

function ChangeDetails({ row, view }) {
  const client = row.process ?? {};
  const parent = row.started_by ?? {};
  const changes = row.changes ?? [];
  const time = parseTime(row.time);
  const vm = useInstanceOf(row);
  return html`
    <p class=${classes('subject', isFailure(row) && 'cause')}>${describe(row)}</p>
    <${Outcome} row=${row} />
    <${Races} row=${row} />
    <dl>
      ${row.author && html`<dt>Author</dt><dd>${row.client ?? row.author}</dd>`}
      ${
        row.vm_label &&
        html`<dt>VM</dt><dd><a href=${vm && routeUrl('timeline', { vm })}>${row.vm_label}</a></dd>`
      }
      ${
        time > 0 &&
        html`<dt>Time</dt><dd>${formatDateTime(time)} <small>${zoneName(time)}</small></dd>`
      }
      ${row.transaction && html`<${TransactionFacts} row=${row} />`}
      ${row.refusal && html`<${RefusalFacts} row=${row} />`}
      ${
        isWatch(row)
          ? html`<${WatchFacts} row=${row} />`
          : html`
              <dt>Commit</dt>
              <dd><q class="commit" title=${row.commit}>${row.commit.slice(0, 12)}</q></dd>
            `
      }
      ${
        client.command &&
        html`
          <dt>Client</dt>
          <dd>
            ${client.command}
            ${client.pid && ` (pid ${client.pid})`}
            ${client.host && ` on ${client.host}`}
            ${parent.command && `, started by ${parent.command}`}
            ${parent.unit && `, unit ${parent.unit}`}
            ${Number.isInteger(parent.login_uid) && `, login ${parent.login_uid}`}
          </dd>
        `
      }
    </dl>
    <p class="links">
      ${
        client.pid > 0 &&
        html`<a href=${routeUrl('log', { by: client.pid })}>All changes by this process</a>`
      }
      ${
        row.seq > 1 &&
        html`
          <a href=${routeUrl('tree', { at: revisionBefore(row), path: row.paths[0] })}>
            Tree before this change
          </a>
        `
      }
      <a href=${routeUrl('compare', { from: revisionOf(row), to: 'now' })}>Compare with now</a>
      ${
        vm &&
        html`
          <a href=${routeUrl('timeline', { vm, at: revisionOf(row) })}>
            Diagnose the VM at this change
          </a>
        `
      }
      ${
        view !== 'transactions' &&
        row.seq &&
        html`
          <a href=${routeUrl('transactions', { change: row.seq, path: isWatch(row) ? '/' : '' })}>
            Concurrent transactions
          </a>
        `
      }
    </p>
    ${row.transaction && html`<${Requests} row=${row} /><${Attempts} row=${row} />`}
    ${row.watches && html`<${MatchingWatches} key=${row.seq} row=${row} />`}
    ${
      (changes.length > 0 || row.requests?.length > 0) &&
      html`<h3>${isAttempt(row) ? 'Discarded changes' : 'Changes'}</h3>`
    }
    <${NodeChanges}
      key=${row.commit}
      changes=${changes}
      linkTo=${({ path, op }) =>
        routeUrl('tree', { path, at: op === 'rm' ? revisionBefore(row) : revisionOf(row) })}
    />
    ${row.requests?.map((request) => html`<p><q>${request}</q></p>`)}
    <${Command} name="show" operands=${[revisionOf(row)]} />
  `;
}

const nounOf = (row) =>
  row.transaction ? 'Transaction' : row.refusal ? 'Refusal' : isWatch(row) ? 'Watch' : 'Change';

/// The side panel that shows one commit.
export function ChangePanel({ name, view }) {
  const query = useQuery('show', { commit: name }, { isImmutable: true, keepsRows: true });
  const [row] = query.rows;
  return html`
    <${Panel}
      kind="commit-panel"
      title=${
        `${row ? nounOf(row) : 'Change'} ` + `${row?.seq ? `#${row.seq}` : name.slice(0, 12)}`
      }
      close=${urlWith({ change: '' })}
      tools=${html`<${Steppers} graph seq=${row?.seq} urlFor=${(change) => urlWith({ change })} />`}
    >
      ${
        row
          ? html`<${ChangeDetails} row=${row} view=${view} />`
          : html`<${Placeholder} query=${query} emptyText="This change is not in the history." />`
      }
    <//>
  `;
}
