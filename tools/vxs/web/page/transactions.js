// The Transactions view: a chart of the changes around the selected one, and a list of the failed
// attempts, races and open transactions.
import { OutcomeTag } from './changes.js';
import { usePeriodicRefresh, useQuery } from './client.js';
import { filterOf, Filters } from './filters.js';
import { Placeholder } from './limits.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from './preact.js';
import { chainOf, collisionsOf, isAttempt, isWatch, kindOf } from './races.js';
import { navigate, urlWith } from './route.js';
import { isExternalRepository } from './session.js';
import { formatDateTime, formatMicroseconds, formatTime, parseTime } from './time.js';
import { TransactionChart } from './transaction_chart.js';
import { classes, formatCount } from './widgets.js';

const pageSize = 400;

/// Loads the newest changes, or those around the selected change if it is not among them.
function Neighbourhood({ filter, route }) {
  // The selection outlasts the panel, which covers the chart on a narrow screen.
  const [selected, setSelected] = useState();
  const change = Number(route.fields.change) || undefined;
  useLayoutEffect(() => void (change && setSelected(change)), [change]);
  const [{ around, until, limit }, setWindow] = useState({ limit: pageSize });
  const query = useQuery(
    'log',
    { ...filter, graph: 1, until: until ?? filter.until, limit },
    { keepsRows: true },
  );
  const { rows, isComplete, isStale } = query;
  const seqs = rows.map((row) => row.seq).filter(Boolean);
  const hasOlder = rows.length >= limit;
  // Move before the selection reaches an end, so that it always has neighbours.
  const isNearEnd =
    (hasOlder && selected < seqs.at(-pageSize / 8)) || selected > until - pageSize / 8;
  if (isComplete && isNearEnd && around !== selected)
    setWindow({ around: selected, until: selected + pageSize / 2, limit: pageSize });
  if (seqs.length === 0 || !(isComplete || isStale)) {
    return html`
      <div class="transaction-chart">
        <${Placeholder} query=${query}
          emptyText="No changes match these filters in this time range." />
      </div>
    `;
  }
  const showNewest = () => {
    navigate(urlWith({ change: '' }));
    setSelected(undefined);
    setWindow({ limit: pageSize });
  };
  const button = (text, end) => html`
    <button onClick=${() => setWindow({ around, until: end, limit: 2 * limit })}>${text}</button>
  `;
  return html`
    ${rows
      .filter((row) => row.op === 'gap')
      .slice(0, 1)
      .map((row) => html`<p class="note warning">The chart is incomplete: ${row.subject}</p>`)}
    <${TransactionChart}
      rows=${rows}
      selectedSeq=${selected}
      axis=${route.fields.axis}
      older=${hasOlder && button('‹ Load older', until)}
      newer=${
        until &&
        html`${button('Load newer ›', until + limit)}<button onClick=${showNewest}>Newest</button>`
      }
    />
  `;
}

/// Returns the rows newest first, with the failed attempts of each transaction in one group.
function groupAttempts(rows) {
  const groups = new Map();
  for (const row of rows.sort((a, b) => b.seq - a.seq)) {
    const key = isAttempt(row) ? chainOf(row) : row.seq;
    groups.set(key, [...(groups.get(key) ?? []), row]);
  }
  return [...groups.values()];
}

/// States whether the client finally succeeded. `last` is its newest attempt that was not applied.
function Fate({ last: { has_succeeded: succeeded } }) {
  if (succeeded) return html`<b class="outcome-tag is-committed">✓ retry succeeded</b>${' '}`;
  return (
    succeeded === false &&
    html`<b class="outcome-tag gave-up" title="As far as recorded">never succeeded</b>${' '}`
  );
}

function Race({ attempts, route }) {
  const row = attempts.find((attempt) => kindOf(attempt) !== 'unchanged') ?? attempts[0];
  const time = parseTime(row.time);
  const isOpen = attempts.some(({ seq }) => String(seq) === route.fields.change);
  const subject = collisionsOf(row)[0]?.path ?? row.description;
  // The lanes show watches only with a filter.
  const path = route.fields.path ?? (isWatch(row) ? '/' : '');
  const element = useRef();
  useEffect(() => void (isOpen && element.current.scrollIntoView({ block: 'nearest' })), [isOpen]);
  return html`
    <a data-row ref=${element} class=${classes('change race', isOpen && 'open')}
      href=${urlWith({ change: row.seq, path })}>
      <span class="seq">#${row.seq}</span>
      <time title=${formatDateTime(time)}>${formatTime(time)}</time>
      <span class="author">${row.client}</span>
      <span class="description" title=${subject}>
        <${Fate} last=${attempts[0]} /><${OutcomeTag} row=${row} />${subject}
      </span>
    </a>
  `;
}

/// The messages of vxs are shown verbatim, because they state what was not recorded.
function EmptyResults({ queries }) {
  if (queries.some((query) => !query.isComplete)) return html`<${Placeholder} />`;
  const empty = queries.filter((query) => query.error?.kind === 'absent');
  return empty.map((query) => html`<${Placeholder} query=${query} />`);
}

function Races({ filter, route }) {
  const [limit, setLimit] = useState(200);
  // Without a start, vxs searches only the recent part of a long history for suspicions and notes.
  const [since, setSince] = useState(filter.since);
  const queries = [
    useQuery('log', { ...filter, failed: 1, limit }),
    useQuery('log', { ...filter, overwrites: 1, limit }),
    useQuery('log', { ...filter, races: 1, since, limit }, { isBackground: true, keepsRows: true }),
  ];
  // An overwrite is in two of the results, and its copies form one group.
  const groups = groupAttempts(queries.flatMap((query) => query.rows));
  const hasMore = queries.some((query) => query.rows.length >= limit);
  return html`
    <section class="races">
      <h2>Failed attempts and races <small>${groups.length}${hasMore && '+'}</small></h2>
      ${groups.map(
        (attempts) => html`<${Race} key=${attempts[0].seq} attempts=${attempts} route=${route} />`,
      )}
      ${
        hasMore &&
        html`<button class="more" onClick=${() => setLimit(3 * limit)}>Load more</button>`
      }
      <${EmptyResults} queries=${queries} />
      ${
        !since &&
        !isExternalRepository() &&
        html`<button class="more" onClick=${() => setSince('0')}>Search the whole history</button>`
      }
    </section>
  `;
}

const maxOpenTransactions = 50;

/// The daemon's open transactions, oldest first. The history has them only once they have ended,
/// and the daemon can select them only by client.
function OpenTransactions({ by }) {
  const { rows, error } = useQuery(
    'top',
    {
      grouping: 'transactions',
      by,
      limit: maxOpenTransactions,
    },
    { isLookup: true },
  );
  usePeriodicRefresh(true);
  if (error) return html`<p class="note">Open transactions are unknown: ${error.message}</p>`;
  if (rows.length === 0) return null;
  const describe = (row) =>
    [
      row.duration_us !== null && `open for ${formatMicroseconds(row.duration_us)}`,
      row.start_seq !== null && `on revision #${row.start_seq}`,
      row.attempt && `attempt ${row.attempt}`,
      formatCount(row.request_count, 'request'),
      formatCount(row.write_count, 'write'),
      row.last_path && `last path ${row.last_path}`,
    ]
      .filter(Boolean)
      .join(', ');
  return html`
    <section class="open-transactions" tabindex="0" aria-label="Open transactions">
      <h2>
        Open now, for any path${' '}
        <small>${rows.length}${rows.length === maxOpenTransactions && '+'}</small>
      </h2>
      ${rows.map(
        (row) => html`
          <div key=${`${row.connection} ${row.id}`} class="change race">
            <span class="seq" />
            <time>${formatTime(parseTime(row.start_time))}</time>
            <span class="author">${row.client}</span>
            <span class="description" title=${describe(row)}>
              ${
                row.has_conflict &&
                html`<b class="outcome-tag is-conflict">✕ will fail with EAGAIN</b>${' '}`
              }
              ${describe(row)}
            </span>
          </div>
        `,
      )}
    </section>
  `;
}

export function Transactions({ route }) {
  const names = ['path', 'vm', 'by'];
  const filter = filterOf(route, names);
  return html`
    <div class="view transactions" key=${JSON.stringify(filter)}>
      <${Filters} route=${route} names=${names} />
      <${Neighbourhood} filter=${filter} route=${route} />
      ${!isExternalRepository() && html`<${OpenTransactions} by=${filter.by} />`}
      <${Races} filter=${filter} route=${route} />
    </div>
  `;
}
