// What a life of a VM looks like on a line of time. Positions are percent of the line's width.

/// The life as other questions name it: dom7#161, or dom7@TIME where no domain was introduced.
export const keyOf = (life) =>
  life.incarnation === null ? `dom${life.domid}@${life.from}` : `dom${life.domid}#${life.incarnation}`;
/// "web1 (dom1)", or "dom1" if the VM has no name.
export const labelOf = (life) => (life.vm ? `${life.vm} (dom${life.domid})` : `dom${life.domid}`);

/// {from, to} in ms that shows the newest lives well: all of them, unless a few old ones would make the
/// others too small to see.
export function usualRange(lives) {
  const begins = lives.slice(0, 40).map((life) => Date.parse(life.from)).sort((a, b) => b - a);
  const end = Math.max(...lives.map((life) => Date.parse(life.known_until)));
  const most = end - begins[Math.floor((begins.length - 1) * 0.8)];
  const all = end - begins.at(-1);
  const span = Math.max(all > 4 * most ? most : all, 1000);
  return { from: end - span * 1.02, to: end + span * 0.01 };
}

/// Where a time is; what is outside of the range is at its edge.
export const place = (range, ms) =>
  Math.min(100, Math.max(0, (100 * (ms - range.from)) / (range.to - range.from)));

function bar(range, kind, from, to) {
  if (to < range.from || from > range.to || to < from) return null;
  const left = place(range, from);
  return { kind, left, width: place(range, to) - left };
}

/// The bars of a device: starting, connected, failed, waiting, or of no matter.
export function barsOf(range, life, device) {
  const end = Date.parse(device.to ?? life.to ?? life.known_until);
  const from = Date.parse(device.from ?? life.from);
  if (device.outcome === 'not-needed') return [bar(range, 'idle', from, end)].filter(Boolean);
  if (device.outcome === 'did-not-get-that-far') return [bar(range, 'stopped', from, end)].filter(Boolean);
  const hasFailed = device.outcome === 'failed';
  const bad = hasFailed && life.cause?.may_still_come ? 'starting' : 'failed';
  if (device.connected_after_us === null) return [bar(range, hasFailed ? bad : 'idle', from, end)].filter(Boolean);
  const connected = from + device.connected_after_us / 1000;
  const lost = hasFailed ? Math.max(connected, Date.parse(life.cause.since)) : end;
  return [
    bar(range, 'starting', from, connected),
    bar(range, 'connected', connected, lost),
    hasFailed && bar(range, bad, lost, end),
  ].filter(Boolean);
}

export const barOfLife = (range, life) =>
  bar(range, 'alive', Date.parse(life.from), Date.parse(life.to ?? life.known_until));

/// Where a text goes that belongs to these bars: behind them, before them, or where neither has room, in
/// them.
export function placeText(bars) {
  if (bars.length === 0) return null;
  const left = bars[0].left;
  const right = bars.at(-1).left + bars.at(-1).width;
  if (right < 62) return { kind: 'behind', style: { left: `${right}%` } };
  if (left > 45) return { kind: 'before', style: { right: `${100 - left}%` } };
  return { kind: 'within', style: { left: `${left}%`, maxWidth: `${right - left}%` } };
}
