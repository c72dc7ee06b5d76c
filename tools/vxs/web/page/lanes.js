// Timeline geometry: converts domain instances and devices to bars. Positions are percentages of
// the timeline width.
import { parseTime } from './time.js';

/// Returns the initial time range as {from, to} in milliseconds. It covers the 40 newest instances,
/// unless a few old ones would make the rest too small to see.
export function defaultRange(instances) {
  const end =
    Math.max(...instances.map((instance) => parseTime(instance.as_of_time) || 0), 0) || Date.now();
  const startTimes = instances
    .slice(0, 40)
    .map((instance) => parseTime(instance.start_time))
    .filter(Boolean)
    .sort((a, b) => b - a);
  if (startTimes.length === 0) return { from: end - 60_000, to: end };
  const typicalSpan = end - startTimes[Math.floor((startTimes.length - 1) * 0.8)];
  const fullSpan = end - startTimes.at(-1);
  const span = Math.max(fullSpan > 4 * typicalSpan ? typicalSpan : fullSpan, 1000);
  return { from: end - span * 1.02, to: end + span * 0.01 };
}

/// Converts a time to a position. Times outside the range are clamped to its edges.
export const toPercent = (range, ms) =>
  Math.min(100, Math.max(0, (100 * (ms - range.from)) / (range.to - range.from)));

function bar(range, kind, from, to) {
  if (to < range.from || from > range.to || to < from) return null;
  const left = toPercent(range, from);
  return { kind, left, width: toPercent(range, to) - left };
}

/// A VM or device without a start time is older than the history.
const startOf = (item) => parseTime(item.start_time) || -Infinity;

/// Returns 'earlier' or 'later' for a VM or device that is outside the range.
export const sideOf = (range, item) => (startOf(item) > range.to ? 'later' : 'earlier');

/// Returns a device's bars. Their kinds are starting, connected, failed, not-reached and idle.
export function deviceBars(range, instance, device) {
  const { outcome, connect_duration_us: connectDuration } = device;
  const from = Math.max(startOf(device), startOf(instance));
  const end = parseTime(device.end_time ?? instance.end_time ?? instance.as_of_time);
  const kind =
    {
      connected: 'connected',
      removed: 'connected',
      waiting: 'starting',
      failed: 'failed',
      not_reached: 'not-reached',
    }[outcome] ?? 'idle';
  if (connectDuration === null)
    return [bar(range, outcome === 'removed' ? 'idle' : kind, from, end)].filter(Boolean);
  const connected = from + connectDuration / 1000;
  const lost =
    kind === 'connected'
      ? end
      : Math.min(end, Math.max(connected, parseTime(instance.cause?.start_time) || 0));
  return [
    bar(range, 'starting', from, connected),
    bar(range, 'connected', connected, lost),
    kind !== 'connected' && bar(range, kind, lost, end),
  ].filter(Boolean);
}

export const instanceBar = (range, instance) =>
  bar(range, 'running', startOf(instance), parseTime(instance.end_time ?? instance.as_of_time));

/// Positions the annotation for a set of bars: after them if there is space, otherwise before them,
/// and inside them as a last resort. Without bars, it is at the edge on their `side`.
export function placeAnnotation(bars, side) {
  if (bars.length === 0) {
    return side === 'later'
      ? { kind: 'before', style: { right: 0 } }
      : { kind: 'after', style: { left: 0 } };
  }
  const left = bars[0].left;
  const right = bars.at(-1).left + bars.at(-1).width;
  if (right < 62) return { kind: 'after', style: { left: `${right}%` } };
  if (left > 45) return { kind: 'before', style: { right: `${100 - left}%` } };
  return { kind: 'inside', style: { left: `${left}%`, maxWidth: `${right - left}%` } };
}
