// The Tree view: browses the Xenstore tree at any revision, and highlights the nodes that differ
// from another revision.
import { revisionBefore, Steppers, useNewestChange } from './changes.js';
import { useQuery } from './client.js';
import { Placeholder } from './limits.js';
import { NodePanel, StaleTag } from './node_panel.js';
import { html, useEffect, useMemo, useRef, useState } from './preact.js';
import { describeRevision } from './range.js';
import { navigate, routeUrl, urlWith, useDraftFields } from './route.js';
import { formatDateTime, parseTime } from './time.js';
import { classes, collator, Command, formatCount, MoreButton, Value } from './widgets.js';
import { domainsPath, parseDevicePath } from './xen.js';

const pageSize = 200;
const noRows = [];
/// Changed nodes are revealed only if that opens at most this many directories. Each is a query.
const maxRevealed = 16;

/// Returns the last component of a path.
const baseName = (path) => path.slice(path.lastIndexOf('/') + 1) || '/';
const parentOf = (path) => path.slice(0, path.lastIndexOf('/')) || '/';
/// Returns the ancestors of a path: "/" and "/local" for "/local/domain".
function ancestorsOf(path) {
  const names = path.split('/').filter(Boolean).slice(0, -1);
  return ['/', ...names.map((_, i) => `/${names.slice(0, i + 1).join('/')}`)];
}

/// A ref callback that scrolls a node into view. It waits for one frame, because a
/// new element is not yet attached to the document.
const reveal = (element) =>
  requestAnimationFrame(() => element?.scrollIntoView({ block: 'nearest' }));

/// One node and, if it is open, its children. `tree` is the state that Tree() shares with all
/// nodes.
function Node({ row, depth, vmName, tree }) {
  const { path, value, child_count: childCount = tree.removed.get(path)?.length ?? 0 } = row;
  // A directory may also have lost all its children.
  const canOpen = childCount > 0 || tree.removed.has(path);
  const isOpen = tree.isOpen(path);
  const change = tree.changes.get(path);
  const { disk, key } = parseDevicePath(path);
  const oldValue = change?.old_value ?? value;
  return html`
    <li>
      <div
        class=${classes('node', path === tree.selected && 'open', change && `changed ${change.op}`)}
        style=${{ paddingLeft: `${depth * 16}px` }} ref=${path === tree.revealed ? reveal : null}>
        ${
          canOpen
            ? html`
                <button class="twisty" aria-expanded=${isOpen}
                  aria-label=${`Children of ${baseName(path)}`} onClick=${() => tree.toggle(path)}>
                  ${isOpen ? '▾' : '▸'}
                </button>
              `
            : html`<span class="twisty" />`
        }
        <a data-row href=${urlWith({ path, change: '' })}>
          <b>${baseName(path)}</b>
          ${disk && key === '' && html`<span class="tag">${disk}</span>`}
          ${vmName && html`<span class="tag">${vmName}</span>`}
          ${
            oldValue !== value &&
            html`
              <span class="old"><${Value} path=${path} value=${oldValue} other=${value} /> →</span>
            `
          }
          ${value !== '' && html`<${Value} path=${path} value=${value} other=${oldValue} />`}
          <${StaleTag} node=${row} />
          ${
            childCount > 0 &&
            !isOpen &&
            html`<small>${formatCount(childCount, 'child', 'children')}</small>`
          }
          ${
            change &&
            html`
              <small class="what">
                ${
                  { create: 'added', rm: 'removed', perms: 'permissions changed' }[change.op] ??
                  'changed'
                }
              </small>
            `
          }
          ${
            !change &&
            !isOpen &&
            tree.changedDirectories.has(path) &&
            html`<small class="what">changes inside</small>`
          }
        </a>
      </div>
      ${
        isOpen &&
        canOpen &&
        html`
          <ul>
            <${Children} path=${path} depth=${depth + 1} tree=${tree}
              hasNodes=${row.child_count > 0} />
          </ul>
        `
      }
    </li>
  `;
}

/// `hasNodes` is false if the directory has only removed children.
function Children({ path, depth, tree, hasNodes = true }) {
  const hasVms = path === domainsPath;
  const query = useQuery(
    hasNodes ? 'ls' : null,
    { at: tree.at || 'now', path, depth: hasVms ? 2 : 1 },
    { isImmutable: tree.isFixed, keepsRows: true },
  );
  // Do not show partial results: rows that arrive later could push the selected node out of view.
  const isReady = query.isComplete || query.isStale || !hasNodes;
  const removed = tree.removed.get(path);
  const [children, values] = useMemo(() => {
    const rows = isReady ? query.rows : [];
    const byPath = new Map(rows.map((row) => [row.path, row.value]));
    const all = [
      ...rows.filter((row) => !row.path.startsWith('/') || parentOf(row.path) === path),
      ...(removed ?? []).filter((row) => !byPath.has(row.path)),
    ];
    return [all.sort((a, b) => collator.compare(a.path, b.path)), byPath];
  }, [query.rows, removed, isReady]);
  const [count, setCount] = useState(pageSize);
  const indent = { paddingLeft: `${depth * 16}px` };
  if (children.length === 0 || !isReady || query.error) {
    return html`
      <li class="empty" style=${indent}>
        <${Placeholder} query=${query} emptyText=${query.error ? null : 'No child nodes.'} />
      </li>
    `;
  }
  const leadsToRevealed = (row) => `${tree.revealed}/`.startsWith(`${row.path}/`);
  const shown = children.filter((row, i) => i < count || leadsToRevealed(row));
  const hiddenChanges = children
    .slice(count)
    .filter((row) => tree.changes.has(row.path) || tree.changedDirectories.has(row.path));
  return html`
    ${shown.map(
      (row) => html`
        <${Node} key=${row.path} row=${row} depth=${depth} tree=${tree}
          vmName=${hasVms && values.get(`${row.path}/name`)} />
      `,
    )}
    ${
      children.length > count &&
      html`
        <li style=${indent}>
          <${MoreButton} shown=${count} total=${children.length} step=${Math.max(pageSize, count)}
            setCount=${setCount} />
          ${
            hiddenChanges.length > 0 &&
            html`<small class="what">${formatCount(hiddenChanges.length, 'node')} changed</small>`
          }
        </li>
      `
    }
  `;
}

/// Indexes the rows of `vxs diff`. `removed` maps a directory to its removed children.
function indexChanges(rows) {
  const changedDirectories = new Set();
  const removed = new Map();
  for (const { path, op, old_value: value } of rows) {
    const parent = parentOf(path);
    if (!changedDirectories.has(parent))
      for (const ancestor of ancestorsOf(path)) changedDirectories.add(ancestor);
    if (op !== 'rm') continue;
    if (!removed.has(parent)) removed.set(parent, []);
    removed.get(parent).push({ path, value });
  }
  return { changes: new Map(rows.map((row) => [row.path, row])), changedDirectories, removed };
}

/// Moves through the sequence numbers of the time range. `seq` is the current position. Each
/// movement highlights the differences from the position at which it began.
function Slider({ route, seq }) {
  const { since, until } = route.fields;
  const [bounds] = useQuery(
    'top',
    { grouping: 'time', since, until, intervals: 1 },
    { keepsRows: true, isLookup: true },
  ).rows;
  const [draft, setDraft] = useDraftFields(route, 120);
  const origin = useRef();
  const begin = () => (origin.current = draft?.at ?? seq);
  return (
    bounds?.last_seq > bounds?.first_seq &&
    html`
      <input type="range" aria-label="Revision slider" min=${bounds.first_seq}
        max=${bounds.last_seq} value=${draft?.at ?? seq ?? bounds.last_seq} onPointerDown=${begin}
        onKeyDown=${begin}
        onInput=${(event) => setDraft({ at: event.target.value, from: origin.current ?? seq })} />
    `
  );
}

export function Tree({ route }) {
  const { path = '', since, until, at = until ?? '' } = route.fields;
  const isFixed = /^\d+$/.test(at); // A time may be in the future, or an age.
  const commit = useNewestChange(true, { until: at }, { isImmutable: isFixed, keepsRows: true });
  const seq = isFixed ? Number(at) : commit?.seq;
  const hasPrevious = commit?.seq > 1 && commit.op !== 'snapshot';
  // A squashed commit has no tree for its earlier records.
  const previous =
    hasPrevious && (commit.squashed ? commit.squashed.first_seq - 1 : revisionBefore(commit));
  const from = route.fields.from ?? since ?? previous;
  const diff = useQuery(from ? 'diff' : null, { from, to: at || 'now' }, { keepsRows: true });
  const differences = diff.isComplete || diff.isStale ? diff.rows : noRows;
  const { changes, changedDirectories, removed } = useMemo(
    () => indexChanges(differences),
    [differences],
  );
  const initiallyOpen = path || at ? [] : [...ancestorsOf(domainsPath), domainsPath];
  // Whether the user opened or closed a directory.
  const [toggled, setToggled] = useState(new Map(initiallyOpen.map((item) => [item, true])));
  useEffect(() => {
    if (path)
      setToggled(
        new Map([...toggled, ...[...ancestorsOf(path), path].map((item) => [item, true])]),
      );
  }, [path]);
  const isOpen = (item) =>
    toggled.get(item) ??
    (at !== '' && changedDirectories.size <= maxRevealed && changedDirectories.has(item));
  const toggle = (item) => setToggled(new Map([...toggled, [item, !isOpen(item)]]));
  const tree = {
    at,
    isFixed,
    selected: path,
    revealed: path || (at && differences[0]?.path),
    changes,
    changedDirectories,
    removed,
    isOpen,
    toggle,
  };
  const submit = (event) => {
    event.preventDefault();
    navigate(routeUrl('tree', { path, at: new FormData(event.target).get('at').trim() }));
  };
  return html`
    <div class="view tree">
      <div class="revision">
        <form class="filters" onSubmit=${submit}>
          <label>
            Revision${' '}
            <input key=${at} name="at" defaultValue=${at} placeholder="now" spellcheck=${false}
              autocomplete="off"
              title="A sequence number, commit, pin, time (22:35:10) or age (-5m)" />
          </label>
          <button>Show</button>
          <${Slider} route=${route} seq=${seq} />
          <${Steppers} seq=${commit?.seq} isNewest=${!at}
            urlFor=${(other) => routeUrl('tree', { path, at: other })} />
          ${at && html`<a href=${routeUrl('tree', { path, until: '' })}>Now</a>`}
          <${Command} name="ls" options=${{ at, 'full-paths': true }} />
        </form>
        <p class="position">
          ${
            commit &&
            html`
              <a href=${urlWith({ change: commit.seq ?? commit.commit })}>
                ${commit.seq && `#${commit.seq}`}
              </a>
              <time>${formatDateTime(parseTime(commit.time))}</time>${' '}
              <span class="description">
                ${[commit.author, commit.vm_label, commit.description].filter(Boolean).join(' ')}
              </span>
            `
          }
          ${
            changes.size > 0 &&
            html`
              <a class="differences" href=${routeUrl('compare', { from, to: at || 'now' })}>
                ${formatCount(changes.size, 'difference')} from${' '}
                ${from === since ? 'the start of the range' : describeRevision(String(from))}
              </a>
            `
          }
        </p>
      </div>
      <ul><${Children} path="/" depth=${0} tree=${tree} /></ul>
    </div>
    ${path && html`<${NodePanel} key=${path} tree=${tree} seq=${seq} route=${route} />`}
  `;
}
