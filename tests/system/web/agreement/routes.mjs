// Generates random routes, with the revisions and filters that a user might type.

/// Returns a function that picks an element of an array, as determined by `seed`.
export function makePicker(seed) {
  let state = seed;
  return (items) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return items[Math.floor((state / 2 ** 32) * items.length)];
  };
}

/// `changes` and `vms` are the rows of `vxs log` and `vxs vms`. Ages are for a saved history, in
/// which they do not move. Returns a function that returns a route.
export function makeRouteGenerator({ pick, changes, vms, zone, usesAges }) {
  const localTime = (time) => new Date(time).toLocaleString('sv', { timeZone: zone });
  const numbered = changes.filter((row) => row.seq);
  // Most changes are alike, so choose the kind first.
  const kindOf = (row) => `${row.op} ${Boolean(row.squashed)}`;
  const kinds = [...new Set(numbered.map(kindOf))];
  const anyChange = () => {
    const kind = pick(kinds);
    return pick(numbered.filter((row) => kindOf(row) === kind));
  };
  const revisionAt = ({ seq, time, commit }) =>
    pick([
      String(seq),
      String(Math.max(1, seq - 1)),
      commit.slice(0, 12),
      time,
      localTime(time),
      localTime(time).slice(11),
      `${localTime(time).slice(11)}${time.slice(19, 23).replace('Z', '')}`,
      ...(usesAges ? [pick(['-20s', '1m', '-2m'])] : []),
    ]);
  const twoRevisions = () =>
    [anyChange(), anyChange()].sort((a, b) => a.seq - b.seq).map(revisionAt);
  const maybe = (make) => pick([() => '', make])();
  const rarely = (make) => maybe(() => maybe(make));
  const range = () => {
    const [since, until] = twoRevisions();
    return pick([{}, { since }, { until }, { since, until }]);
  };
  const path = () => {
    const names = (pick(anyChange().paths) ?? '/local').split('/');
    return names.slice(0, pick([2, 4, 99, 99])).join('/');
  };
  const vm = () => {
    const instance = pick(vms);
    return pick([instance.vm ?? `dom${instance.domid}`, `dom${instance.domid}`]);
  };
  const logFilters = () => ({
    ...range(),
    path: rarely(path),
    vm: maybe(vm),
    by: rarely(() => anyChange().author ?? ''),
  });
  const views = [
    () => ['log', { ...logFilters(), repeats: 'all', value: rarely(() => pick(['1', 'br', 'e'])) }],
    () => ['log', { ...range(), repeats: 'all', op: pick(['rm', 'create', 'write', 'gap']) }],
    () => ['log', { repeats: 'all', change: anyChange().seq }],
    () => ['transactions', { ...logFilters(), change: maybe(() => anyChange().seq) }],
    () => ['tree', { at: maybe(() => revisionAt(anyChange())), path: maybe(path) }],
    () => ['compare', range()],
    () => {
      const [from, to] = twoRevisions();
      return ['compare', { from, to, path: rarely(path) }];
    },
    () => ['compare', { from: vm(), to: vm(), starts: pick(['', 1]) }],
    () => ['timeline', { ...range(), show: pick(['', 'failed', 'existing', 'orphans']) }],
    () => ['timeline', { vm: vm(), at: rarely(() => revisionAt(anyChange())) }],
    () => ['writers', { ...range(), grouping: pick(['commands', 'clients', 'paths']) }],
  ];
  return () => {
    const [view, fields] = pick(views)();
    return `#/${view}?${new URLSearchParams(Object.entries(fields).filter(([, value]) => value))}`;
  };
}
