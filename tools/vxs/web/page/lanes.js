// Timeline geometry: converts domain instances and devices to bars. Positions are percentages of
// the timeline width.

/// Returns the VM argument that identifies this instance in other queries: dom7#161, or dom7@TIME
/// if the domain was never introduced.
export const instanceKey = (instance) =>
  instance.incarnation === null ? `dom${instance.domid}@${instance.start_time}` : `dom${instance.domid}#${instance.incarnation}`;
/// Returns "web1 (dom1)", or "dom1" if the VM has no name.
export const vmLabel = (instance) => (instance.vm ? `${instance.vm} (dom${instance.domid})` : `dom${instance.domid}`);

/// Returns the initial time range as {from, to} in milliseconds. It covers the 40 newest instances,
/// unless a few old ones would make the rest too small to see.
export function defaultRange(instances) {
  const startTimes = instances.slice(0, 40).map((instance) => Date.parse(instance.start_time)).sort((a, b) => b - a);
  const end = Math.max(...instances.map((instance) => Date.parse(instance.as_of_time)));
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

/// Returns a device's bars. Their kinds are starting, connected, failed, not-reached and idle.
export function deviceBars(range, instance, device) {
  const end = Date.parse(device.end_time ?? instance.end_time ?? instance.as_of_time);
  const from = Date.parse(device.start_time ?? instance.start_time);
  if (device.outcome === 'not_needed') return [bar(range, 'idle', from, end)].filter(Boolean);
  if (device.outcome === 'not_reached') return [bar(range, 'not-reached', from, end)].filter(Boolean);
  const hasFailed = device.outcome === 'failed';
  const failureKind = hasFailed && instance.cause?.pending ? 'starting' : 'failed';
  if (device.connect_duration_us === null) return [bar(range, hasFailed ? failureKind : 'idle', from, end)].filter(Boolean);
  const connected = from + device.connect_duration_us / 1000;
  const disconnected = hasFailed ? Math.max(connected, Date.parse(instance.cause.start_time)) : end;
  return [
    bar(range, 'starting', from, connected),
    bar(range, 'connected', connected, disconnected),
    hasFailed && bar(range, failureKind, disconnected, end),
  ].filter(Boolean);
}

export const instanceBar = (range, instance) =>
  bar(range, 'running', Date.parse(instance.start_time), Date.parse(instance.end_time ?? instance.as_of_time));

/// Positions the annotation for a set of bars: after them if there is space, otherwise before them,
/// and inside them as a last resort.
export function placeAnnotation(bars) {
  if (bars.length === 0) return null;
  const left = bars[0].left;
  const right = bars.at(-1).left + bars.at(-1).width;
  if (right < 62) return { kind: 'after', style: { left: `${right}%` } };
  if (left > 45) return { kind: 'before', style: { right: `${100 - left}%` } };
  return { kind: 'inside', style: { left: `${left}%`, maxWidth: `${right - left}%` } };
}
