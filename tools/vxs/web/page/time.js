// Formats times and durations as vxs does, but in the browser's time zone.
const pad2 = (number) => String(number).padStart(2, '0');

/// Formats milliseconds since 1970 as "22:35:14.328".
export function formatTime(ms, hasMilliseconds = true) {
  const time = new Date(ms);
  const text = `${pad2(time.getHours())}:${pad2(time.getMinutes())}:${pad2(time.getSeconds())}`;
  return hasMilliseconds ? `${text}.${String(time.getMilliseconds()).padStart(3, '0')}` : text;
}
/// Formats milliseconds since 1970 as "2026-12-20".
export function formatDate(ms) {
  const time = new Date(ms);
  return `${time.getFullYear()}-${pad2(time.getMonth() + 1)}-${pad2(time.getDate())}`;
}
/// Appends the browser's UTC offset to a time that the user entered. The UI displays all times in
/// that zone, but the host may be in another. Other revisions are returned unchanged.
export function withTimeZone(revision) {
  const [isTime, day = formatDate(Date.now()), hour = '0', rest = ':00'] =
    /^(\d{4}-\d\d-\d\d)?[T ]?(?:(\d\d?)(:\d\d(?::\d\d(?:\.\d+)?)?))?$/.exec(revision) ?? [];
  const local = `${day}T${pad2(hour)}${rest}`;
  const offsetMinutes = -new Date(local).getTimezoneOffset();
  if (!isTime || Number.isNaN(offsetMinutes)) return revision;
  return `${local}${offsetMinutes < 0 ? '-' : '+'}${pad2(Math.floor(Math.abs(offsetMinutes) / 60))}${pad2(Math.abs(offsetMinutes) % 60)}`;
}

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
  const [unit, , text] = units.find(([size, limit]) => ms < size * limit);
  return text(ms / unit);
}

const steps = [
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500], // ms
  ...[1, 2, 5, 10, 15, 30].map((s) => s * 1000),
  ...[1, 2, 5, 10, 15, 30].map((min) => min * 60_000),
  ...[1, 2, 3, 6, 12].map((h) => h * 3_600_000),
  ...[1, 2, 7, 14, 30, 90, 365].map((d) => d * 86_400_000),
];
/// Returns about `count` or fewer axis ticks at round times between `from` and `to`, as {at, text}.
export function ticks(from, to, count) {
  const step = steps.find((candidate) => (to - from) / candidate <= count) ?? steps.at(-1);
  const zoneOffset = new Date(from).getTimezoneOffset() * 60_000;
  const list = [];
  for (let at = Math.ceil((from - zoneOffset) / step) * step + zoneOffset; at <= to; at += step) {
    const text = step >= 86_400_000 ? formatDate(at) : formatTime(at, step < 1000);
    list.push({ at, text: step % 60_000 === 0 && step < 86_400_000 ? text.slice(0, 5) : text });
  }
  return list;
}
