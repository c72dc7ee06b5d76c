// Formats times and durations as vxs does, in the page's time zone. That is the browser's, unless
// the server imposes its own.
const pad2 = (number) => String(number).padStart(2, '0');

let imposedZone = null;
/// Selects a time zone by its name, if the browser knows it.
export function imposeZone(timeZone) {
  try {
    imposedZone ??= new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
  } catch {
    // The label of the browser's own zone remains true.
  }
}
/// Returns the minutes by which the page's time zone is ahead of UTC at a time.
function offsetMinutes(ms) {
  if (!imposedZone || !Number.isFinite(ms)) return -new Date(ms).getTimezoneOffset();
  const [, sign = '+', hours = 0, minutes = 0] =
    /GMT([+-])(\d+):(\d+)/.exec(imposedZone.format(ms)) ?? [];
  return Number(`${sign}1`) * (60 * hours + Number(minutes));
}
/// Returns a Date whose UTC fields are those of a time in the page's time zone.
const wallClock = (ms) => new Date(ms + 60_000 * offsetMinutes(ms));

/// Converts a timestamp from vxs to milliseconds since 1970, keeping the microseconds. Returns NaN
/// if the time is unknown. The functions below format NaN as an empty string.
export const parseTime = (text) =>
  (Date.parse(text) || NaN) + Number(`0.${/\.\d{3}(\d*)/.exec(text)?.[1] ?? ''}0`);

/// Formats milliseconds since 1970 as "20 Dec".
export const formatDay = (ms) =>
  wallClock(ms).toLocaleDateString('en-GB', { day: 'numeric', month: 'short', timeZone: 'UTC' });
/// Formats milliseconds since 1970 as "22:35:14.328".
export function formatTime(ms, hasMilliseconds = true) {
  if (!ms) return '';
  const time = wallClock(ms);
  const text = [time.getUTCHours(), time.getUTCMinutes(), time.getUTCSeconds()].map(pad2).join(':');
  return hasMilliseconds ? `${text}.${String(time.getUTCMilliseconds()).padStart(3, '0')}` : text;
}
/// Formats milliseconds since 1970 as "2026-12-20".
export function formatDate(ms) {
  if (!ms) return '';
  const time = wallClock(ms);
  return `${time.getUTCFullYear()}-${pad2(time.getUTCMonth() + 1)}-${pad2(time.getUTCDate())}`;
}
export const formatDateTime = (ms, hasMilliseconds = true) =>
  `${formatDate(ms)} ${formatTime(ms, hasMilliseconds)}`.trim();
/// Returns the page's time zone at a time, such as "UTC" or "UTC+5:45".
export function zoneName(ms = Date.now()) {
  const offset = offsetMinutes(ms);
  const minutes = Math.abs(offset) % 60;
  return offset === 0
    ? 'UTC'
    : `UTC${offset < 0 ? '−' : '+'}${Math.floor(Math.abs(offset) / 60)}` +
        `${minutes ? `:${pad2(minutes)}` : ''}`;
}
/// Returns the values of TZ for the browser's time zone: its name and, for a host that lacks that
/// name, its present offset.
export function zoneCandidates() {
  const minutes = new Date().getTimezoneOffset();
  const offset = `${Math.floor(Math.abs(minutes) / 60)}:${pad2(Math.abs(minutes) % 60)}`;
  return `${zoneId}, UTC${minutes < 0 ? '-' : '+'}${offset}`;
}
const zoneId = Intl.DateTimeFormat().resolvedOptions().timeZone ?? '';

/// The inverse of parseTime(). The microseconds keep vxs from including the rest of the second.
export function formatTimestamp(ms) {
  const us = Math.round(ms * 1000);
  const digits = String(us % 1000).padStart(3, '0');
  return new Date(Math.floor(us / 1000)).toISOString().replace('Z', `${digits}Z`);
}
/// Like parseTime(), but returns NaN for any revision that is not in the format of vxs's output.
/// Only vxs interprets those.
export const parseTimestamp = (revision) =>
  /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z$/.test(revision) ? parseTime(revision) : NaN;

const units = [
  [1, 10, (ms) => `${ms.toFixed(1)} ms`],
  [1, 1000, (ms) => `${Math.floor(ms)} ms`],
  [1000, 100, (s) => `${s.toFixed(1)} s`],
  [1000, 601, (s) => `${Math.floor(s)} s`],
  [60_000, 120, (min) => `${Math.floor(min)} min`],
  [3_600_000, 48, (h) => `${Math.floor(h)} h`],
  [86_400_000, Infinity, (d) => `${Math.floor(d)} d`],
];
/// Formats a duration as "777 ms", "4.4 s", "35 min" or "12 d".
export function formatDuration(ms) {
  const [unit, , text] = units.find(([size, limit]) => ms < size * limit) ?? [1, 0, () => ''];
  return text(ms / unit);
}
/// Like formatDuration(), but takes microseconds and shows them below a millisecond.
export const formatMicroseconds = (us) => (us < 1000 ? `${us} µs` : formatDuration(us / 1000));

const steps = [
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500], // ms
  ...[1, 2, 5, 10, 15, 30].map((s) => s * 1000),
  ...[1, 2, 5, 10, 15, 30].map((min) => min * 60_000),
  ...[1, 2, 3, 6, 12].map((h) => h * 3_600_000),
  ...[1, 2, 7, 14, 30, 90, 365].map((d) => d * 86_400_000),
];
const stepFor = (length, count) =>
  steps.find((candidate) => length / candidate <= count) ?? steps.at(-1);

/// Returns the ticks for an axis of `width` pixels as {at, text}, at round times in the range. A
/// tick shows the date if it is the first of a day, or the first of the axis and `startsWithDate`
/// is set.
export function ticks({ from, to }, width, startsWithDate = true) {
  const step = stepFor(to - from, Math.max(2, width / 130));
  const zoneOffset = -offsetMinutes(from) * 60_000;
  const list = [];
  let previousEnd = -Infinity; // A label that would overlap the previous one is skipped.
  let day = startsWithDate ? '' : formatDate(from);
  for (let at = Math.ceil((from - zoneOffset) / step) * step + zoneOffset; at <= to; at += step) {
    const time =
      step >= 86_400_000
        ? ''
        : formatTime(at, step < 1000).slice(0, step >= 60_000 ? 5 : undefined);
    const text = formatDate(at) === day && time ? time : `${formatDate(at)} ${time}`;
    const end = at + ((7 * text.length + 4) / width) * (to - from);
    if (at < previousEnd || end > to) continue;
    list.push({ at, text });
    day = formatDate(at);
    previousEnd = end;
  }
  return list;
}

/// Returns the ticks for an axis from 0 to `length` milliseconds as {at, text}.
export function offsetTicks(length) {
  const step = stepFor(length, 6);
  const [size, unit] = [
    [86_400_000, 'd'],
    [3_600_000, 'h'],
    [60_000, 'min'],
    [1000, 's'],
    [1, 'ms'],
  ].find(([limit]) => length >= 1.5 * limit) ?? [1, 'ms'];
  return Array.from({ length: Math.floor((0.92 * length) / step) + 1 }, (_, i) => ({
    at: i * step,
    text: i === 0 ? '0' : `${Number(((i * step) / size).toFixed(2))} ${unit}`,
  }));
}
