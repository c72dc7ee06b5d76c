// Interprets an entry of the log: its outcome, the changes that it collided or raced with, and the
// place of a transaction's start among the other entries.
import { parseTime } from './time.js';

/// The symbol and name of each result of kindOf(). The symbols make colour unnecessary.
export const kinds = {
  change: ['', 'No transaction'],
  committed: ['', 'Committed'],
  overwrite: ['▲', 'Overwrite'],
  conflict: ['✕', 'Conflict'],
  aborted: ['⊘', 'Aborted'],
  disconnected: ['⊘', 'Client disconnected'],
  refused: ['⊘', 'Refused at commit'],
  unchanged: ['=', 'Succeeded without changes'],
  unknown: ['?', 'Not applied'],
  suspicion: ['≈', 'Suspicion'],
  rejected: ['!', 'Refused request'],
  omitted: ['…', 'Omitted refusals'],
  watch: ['◆', 'Watch'],
  unwatch: ['◇', 'Unwatch'],
};

export const isWatch = ({ op }) => op === 'watch' || op === 'unwatch';

export function kindOf(row) {
  const { transaction, refusal, races } = row;
  if (isWatch(row)) return row.op;
  if (refusal) return refusal.request === 'OMITTED' ? 'omitted' : 'rejected';
  if (!transaction) return races?.some(({ kind }) => kind === 'suspicion') ? 'suspicion' : 'change';
  if (transaction.overwrites?.length > 0) return 'overwrite';
  return Object.hasOwn(kinds, transaction.outcome) ? transaction.outcome : 'unknown';
}

/// Whether the row is a transaction that was never applied to the tree.
export const isAttempt = ({ transaction }) =>
  Boolean(transaction) && transaction.outcome !== 'committed';

/// Returns the change that broke a transaction, or the changes that the transaction overwrote, as
/// {seq, client, time, path}. All fields except `path` can be null.
export const collisionsOf = (row) =>
  row.conflicts_with ? [row.conflicts_with] : (row.transaction?.overwrites ?? []);

/// Like collisionsOf(), but includes the changes that a suspicion or a note refers to.
export const counterpartsOf = (row) => [...collisionsOf(row), ...(row.races ?? [])];

const raceNames = {
  suspicion: '≈ suspicion: replaced',
  recreated: 'recreated after',
  early_denial: 'denied before',
};
/// Returns a short form of the `message` of an element of `races`.
export const nameRace = (race) => `${raceNames[race.kind] ?? 'close to'} ${nameChange(race)}`;
export const raceClass = ({ kind }) => (kind === 'suspicion' ? 'is-suspicion' : 'is-note');

/// Returns a number that all attempts of a retried transaction have in common.
export const chainOf = (row) => row.transaction?.first_attempt_seq ?? row.seq;

/// Returns "#53 by libvirtd[812]" for an element of collisionsOf().
export const nameChange = ({ seq, client, is_removed: isRemoved }) =>
  `${seq ? `#${seq}` : 'an unidentified change'}` +
  `${client ? ` by ${client}` : ''}${isRemoved ? ' (missing)' : ''}`;

/// Returns a phrase such as "overwrote #53 by libvirtd[812]", or '' for an uneventful change.
export function describeOutcome(row) {
  const kind = kindOf(row);
  const names = [...new Set(collisionsOf(row).map(nameChange))];
  if (names.length === 0) return isAttempt(row) ? kinds[kind][1].toLowerCase() : '';
  return (
    `${kind === 'overwrite' ? 'overwrote' : 'conflict with'} ${names[0]}` +
    `${names.length > 1 ? ' and others' : ''}`
  );
}

/// Returns the index of the oldest row during which the transaction `rows[index]` is known to have
/// been open, or `index` if there is none. `rows` is ordered oldest first.
///
/// The start revision orders the start against changes to the tree. Failed attempts, watches and
/// domain events do not advance the revision, so only the start time orders it against those.
export function firstOverlap(rows, index) {
  const {
    start_seq: startSeq,
    start_time: startTime,
    retry_of_seq: retryOf,
  } = rows[index].transaction ?? {};
  const start = parseTime(startTime);
  let first = index;
  for (
    let i = index - 1;
    i >= 0 && (rows[i].seq ?? Infinity) > Math.max(startSeq ?? Infinity, retryOf ?? 0);
    --i
  ) {
    const hasChangedTree =
      rows[i].seq &&
      !isAttempt(rows[i]) &&
      !rows[i].refusal &&
      !isWatch(rows[i]) &&
      rows[i].paths.length > 0;
    if (hasChangedTree || parseTime(rows[i].time) > start) first = i;
  }
  return first;
}
