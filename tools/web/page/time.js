// Times and durations as vxs prints them, in the browser's zone.
const two = (number) => String(number).padStart(2, '0');

/// "22:35:14.328"; `ms`: since 1970.
export function clock(ms, hasMilliseconds = true) {
  const time = new Date(ms);
  const text = `${two(time.getHours())}:${two(time.getMinutes())}:${two(time.getSeconds())}`;
  return hasMilliseconds ? `${text}.${String(time.getMilliseconds()).padStart(3, '0')}` : text;
}
/// "2026-12-20"
export function date(ms) {
  const time = new Date(ms);
  return `${time.getFullYear()}-${two(time.getMonth() + 1)}-${two(time.getDate())}`;
}
/// A typed time with the browser's zone, in which the page shows all times; the host may be in another one.
/// Any other moment stays as it is.
export function withZone(moment) {
  const [isTime, day = date(Date.now()), hour = '0', rest = ':00'] =
    /^(\d{4}-\d\d-\d\d)?[T ]?(?:(\d\d?)(:\d\d(?::\d\d(?:\.\d+)?)?))?$/.exec(moment) ?? [];
  const local = `${day}T${two(hour)}${rest}`;
  const east = -new Date(local).getTimezoneOffset();
  if (!isTime || Number.isNaN(east)) return moment;
  return `${local}${east < 0 ? '-' : '+'}${two(Math.floor(Math.abs(east) / 60))}${two(Math.abs(east) % 60)}`;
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
/// "777 ms", "4.4 s", "35 min", "12 d"
export function duration(ms) {
  const [unit, , text] = units.find(([size, most]) => ms < size * most);
  return text(ms / unit);
}

const steps = [
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500], // ms
  ...[1, 2, 5, 10, 15, 30].map((s) => s * 1000),
  ...[1, 2, 5, 10, 15, 30].map((min) => min * 60_000),
  ...[1, 2, 3, 6, 12].map((h) => h * 3_600_000),
  ...[1, 2, 7, 14, 30, 90, 365].map((d) => d * 86_400_000),
];
/// Round times between `from` and `to`, at most `count` of them, as {at, text}.
export function ticks(from, to, count) {
  const step = steps.find((each) => (to - from) / each <= count) ?? steps.at(-1);
  const zone = new Date(from).getTimezoneOffset() * 60_000;
  const list = [];
  for (let at = Math.ceil((from - zone) / step) * step + zone; at <= to; at += step) {
    const text = step >= 86_400_000 ? date(at) : clock(at, step < 1000);
    list.push({ at, text: step % 60_000 === 0 && step < 86_400_000 ? text.slice(0, 5) : text });
  }
  return list;
}
