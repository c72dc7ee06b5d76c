// Geometry of the Transactions view. A mark is {row, kind, client, from, to, startTime}: a bar for
// a transaction, or a point for any other change. Positions are in the units of the axis, which are
// milliseconds on the time axis, and pixels at the initial zoom on the order axis.
import { chainOf, counterpartsOf, firstOverlap, isWatch, kindOf } from './races.js';
import { formatTime, parseTime, ticks } from './time.js';

const eventSpacing = 17;
/// Leaves room for a symbol and a sequence number.
const minBarLength = (seq) => Math.max(56, 20 + 7 * `#${seq}`.length);
/// The order axis labels each pause of at least this many milliseconds.
const minPause = 1000;
export const pauseLength = 18;
export const rowHeight = 34;

/// Sorts rows oldest first, and adds the changes that they collided with. Those may be missing
/// because of a filter or the limit.
function withCauses(rows) {
  const causes = rows
    .flatMap(counterpartsOf)
    .map((cause) => ({ ...cause, description: cause.path, paths: [cause.path], isStub: true }));
  // The release of a domain takes precedence over the watches that it ends.
  const entries = [...causes, ...rows.filter(isWatch), ...rows.filter((row) => !isWatch(row))];
  const bySeq = new Map(entries.filter((row) => row.seq).map((row) => [row.seq, row]));
  return [...bySeq.values()].sort((a, b) => a.seq - b.seq);
}

/// Spaces the starts and ends evenly. Starts with equal or unknown times share a position, because
/// their order was not recorded. Sets `pauses` of each mark to the {at, length} of those before it.
function placeInOrder(marks) {
  const startsBefore = marks.map(() => []);
  for (const mark of marks) if (mark.row.transaction) startsBefore[mark.firstOverlap].push(mark);
  const timeOf = (mark) => mark.startTime || Number.MAX_VALUE;
  let position = 0;
  let previousTime = NaN;
  marks.forEach((mark, i) => {
    const advanceTo = (time) => {
      position += eventSpacing;
      if (time - previousTime >= minPause) {
        mark.pauses.push({ at: position - eventSpacing / 2, length: time - previousTime });
        position += pauseLength;
      }
      previousTime = time || previousTime;
    };
    const endTime = parseTime(mark.row.time);
    startsBefore[i]
      .sort((a, b) => timeOf(a) - timeOf(b))
      .forEach((starting, j, all) => {
        if (j === 0 || timeOf(starting) !== timeOf(all[j - 1]))
          advanceTo(starting.startTime || endTime);
        starting.from = position;
      });
    advanceTo(endTime);
    position = Math.max(
      position,
      mark.row.transaction ? mark.from + minBarLength(mark.row.seq) : 0,
    );
    mark.to = position;
    mark.from ??= position;
  });
  return marks;
}

/// A bar without a start time covers only the period in which it is known to have been open.
function placeInTime(marks) {
  for (const mark of marks) {
    mark.to = parseTime(mark.row.time);
    mark.from = Math.min(mark.startTime || marks[mark.firstOverlap].to || mark.to, mark.to);
  }
  return marks.filter((mark) => mark.to > 0);
}

/// Returns a Map from sequence numbers to marks, oldest first.
export function placeMarks(newestFirst, isTimeAxis) {
  const marks = withCauses(newestFirst).map((row, i, rows) => ({
    row,
    kind: kindOf(row),
    client: row.client ?? (row.isStub ? 'unknown client' : 'domain events'),
    startTime: parseTime(row.transaction?.start_time),
    pauses: [],
    firstOverlap: firstOverlap(rows, i),
  }));
  return new Map(
    (isTimeAxis ? placeInTime : placeInOrder)(marks).map((mark) => [mark.row.seq, mark]),
  );
}

export const causesOf = (marks, mark) =>
  [...new Set(counterpartsOf(mark.row).map(({ seq }) => marks.get(seq)))].filter(Boolean);

/// Returns the attempts of a transaction, the changes that they collided with, and the
/// transactions that collided with `mark`.
export function relatedTo(marks, mark) {
  const all = [...marks.values()];
  const attempts = all.filter(({ row }) => chainOf(row) === chainOf(mark.row));
  return [
    ...attempts,
    ...attempts.flatMap((attempt) => causesOf(marks, attempt)),
    ...all.filter((other) => causesOf(marks, other).includes(mark)),
  ];
}

export const extentOf = (marks) =>
  marks.reduce(
    ({ from, to }, mark) => ({ from: Math.min(from, mark.from), to: Math.max(to, mark.to) }),
    { from: Infinity, to: -Infinity },
  );

/// Returns the range that shows `mark` in context, with all related marks if they remain legible.
export function rangeAround(marks, mark, width, isTimeAxis) {
  const own = extentOf([mark, ...causesOf(marks, mark)]);
  const related = extentOf(relatedTo(marks, mark));
  const maxLength = isTimeAxis ? 30 * (own.to - own.from || Infinity) : 1.2 * width;
  const { from, to } = related.to - related.from <= maxLength ? related : own;
  const length = isTimeAxis ? 1.6 * (to - from) || 100 : Math.max(1.1 * (to - from), width);
  const centred = (from + to - length) / 2;
  const all = extentOf([...marks.values()]);
  const start = isTimeAxis
    ? centred
    : Math.max(Math.min(centred, all.to - 0.75 * length), all.from - eventSpacing);
  return { from: start, to: start + length };
}

/// Gives each client a lane, in the order of `clients`, with further rows for overlapping marks. If
/// the lanes exceed `maxHeight`, those with a mark in `preferred` come first. Returns {lanes,
/// places, height}, where `places` maps each mark to {y, next}: its centre and the next mark of its
/// row.
export function assignLanes(visible, clients, preferred, maxHeight) {
  const byClient = new Map();
  for (const mark of [...visible].sort((a, b) => a.from - b.from)) {
    if (!byClient.has(mark.client)) byClient.set(mark.client, []);
    const rows = byClient.get(mark.client);
    const free = rows.find((row) => row.at(-1).to <= mark.from);
    if (free) free.push(mark);
    else rows.push([mark]);
  }
  const lanes = [...byClient].map(([client, rows]) => ({
    client,
    rows,
    isPreferred: rows.flat().some((mark) => preferred.has(mark)),
  }));
  const height = rowHeight * lanes.reduce((sum, lane) => sum + lane.rows.length, 0);
  lanes.sort(
    (a, b) =>
      (height > maxHeight && b.isPreferred - a.isPreferred) ||
      clients.indexOf(a.client) - clients.indexOf(b.client),
  );
  const places = new Map();
  lanes
    .flatMap((lane) => lane.rows)
    .forEach((row, i) =>
      row.forEach((mark, j) => places.set(mark, { y: (i + 0.5) * rowHeight, next: row[j + 1] })),
    );
  return { lanes, places, height };
}

/// Labels some marks of the order axis with their times. Returns {at, text} for each.
export function orderTicks(visible, pauses, { from, to }, width) {
  const spacing = (110 * (to - from)) / width;
  const list = [];
  for (const mark of visible) {
    // A label that extends across a pause would seem to belong to the marks after it.
    if (pauses.some(({ at }) => at > mark.to && at < mark.to + 0.6 * spacing)) continue;
    if (
      mark.to < (list.length > 0 ? list.at(-1).at + spacing : from) ||
      mark.to > to - 0.8 * spacing
    )
      continue;
    list.push({ at: mark.to, text: formatTime(parseTime(mark.row.time)) || `#${mark.row.seq}` });
  }
  return list;
}

/// Like ticks(), but continues below a millisecond.
export function timeTicks(range, width) {
  const usPerPixel = (1000 * (range.to - range.from)) / width;
  const step = [10, 20, 50, 100, 200, 500].find((us) => us >= 130 * usPerPixel);
  if (!step) return ticks(range, width, false);
  const list = [];
  for (
    let us = Math.ceil((1000 * range.from) / step) * step;
    us < 1000 * range.to - 105 * usPerPixel;
    us += step
  ) {
    list.push({
      at: us / 1000,
      text: `${formatTime(us / 1000)}${String(us % 1000).padStart(3, '0')}`,
    });
  }
  return list;
}
