// The Tree view: browses the Xenstore tree at any revision, and highlights the nodes that differ
// from another revision. A node's panel lists its changes.
import { ChangeList, listedChanges, Steppers, useNewestChange } from './changes.js';
import { isExternalRepository, isReport, useQuery } from './client.js';
import { html, useEffect, useMemo, useRef, useState } from './preact.js';
import { navigate, routeUrl, urlWith, useDraftFields } from './route.js';
import { formatDateTime, parseTime } from './time.js';
import {
  classes,
  collator,
  Command,
  Expired,
  formatCount,
  Panel,
  Permissions,
  Placeholder,
  useMessage,
  Value,
} from './widgets.js';
import { domainsPath, parseDevicePath } from './xen.js';

const maxHighlights = 2000;
/// Changed nodes are revealed only if that opens at most this many directories. Each is a query.
const maxRevealed = 16;

/// Returns the last component of a path.
const baseName = (path) => path.slice(path.lastIndexOf('/') + 1) || '/';
/// Returns the ancestors of a path: "/" and "/local" for "/local/domain".
function ancestorsOf(path) {
  const names = path.split('/').filter(Boolean).slice(0, -1);
  return ['/', ...names.map((_, i) => `/${names.slice(0, i + 1).join('/')}`)];
}

/// A ref callback that scrolls a node into view. It waits for one frame, because a
/// new element is not yet attached to the document.
const reveal = (element) =>
  requestAnimationFrame(() => element?.scrollIntoView({ block: 'nearest' }));

const StaleTag = ({ node }) =>
  node.may_be_stale &&
  html`
    <span class="tag"
      title="A guest was over its history quota, so its latest changes are missing.">
      may be stale
    </span>
  `;

/// One node and, if it is open, its children. `tree` is the state that Tree() shares with all
/// nodes.
function Node({ row, depth, vmName, tree }) {
  const { path, value, child_count: childCount = 0 } = row;
  const isOpen = tree.isOpen(path);
  const change = tree.changes.get(path);
  const { disk, key } = parseDevicePath(path);
  const hasOldValue = change && ![null, value].includes(change.old_value);
  return html`
    <li>
      <div
        class=${classes('node', path === tree.selected && 'open', change && `changed ${change.op}`)}
        style=${{ paddingLeft: `${depth * 16}px` }} ref=${path === tree.revealed ? reveal : null}>
        ${
          childCount > 0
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
            hasOldValue &&
            html`<span class="old"><${Value} path=${path} value=${change.old_value} /> →</span>`
          }
          ${value !== '' && html`<${Value} path=${path} value=${value} />`}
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
        childCount > 0 &&
        html`<ul><${Children} path=${path} depth=${depth + 1} tree=${tree} /></ul>`
      }
    </li>
  `;
}

function Children({ path, depth, tree }) {
  const hasVms = path === domainsPath;
  const { rows, error, isComplete, isStale } = useQuery(
    'ls',
    { at: tree.at || 'now', path, depth: hasVms ? 2 : 1 },
    { isImmutable: tree.isFixed, keepsRows: true },
  );
  const message = useMessage({ error });
  const values = new Map(rows.map((row) => [row.path, row.value]));
  const removed = [...tree.changes.values()].filter(
    (change) => change.op === 'rm' && !values.has(change.path),
  );
  const prefix = path === '/' ? path : `${path}/`;
  const children = [
    ...rows,
    ...removed.map((change) => ({ path: change.path, value: change.old_value })),
  ]
    .filter((row) => !row.path.startsWith('/') || row.path === prefix + baseName(row.path))
    .sort((a, b) => collator.compare(a.path, b.path));
  // Do not show partial results: rows that arrive later could push the selected node out of view.
  if (children.length === 0 || !(isComplete || isStale)) {
    return html`
      <li class="empty" style=${{ paddingLeft: `${depth * 16}px` }}>
        <${Placeholder} error=${error} isComplete=${isComplete}
          emptyText=${message || 'No child nodes.'} />
      </li>
    `;
  }
  return children.map(
    (row) => html`
      <${Node} key=${row.path} row=${row} depth=${depth} tree=${tree}
        vmName=${hasVms && values.get(`${row.path}/name`)} />
    `,
  );
}

function NodePanel({ path, tree: { at, isFixed }, route }) {
  const options = { isImmutable: isFixed, keepsRows: true };
  const {
    rows: [node],
    error,
    isComplete,
  } = useQuery('read', { at: at || 'now', path }, options);
  const changes = useQuery('log', { path, until: at, limit: 20 }, options);
  const last = changes.rows.find((row) => !row.refusal);
  const close = urlWith({ path: '' });
  if (error?.status === 400)
    return html`<${Panel} title=${path} close=${close}><${Placeholder} error=${error} /><//>`;
  return html`
    <${Panel} title=${path} close=${close}>
      ${
        node
          ? html`
              <dl>
                <dt>Value</dt>
                <dd>
                  <${Value} path=${node.path} value=${node.value} />
                  <${StaleTag} node=${node} />
                </dd>
                <dt>Permissions</dt>
                <dd><${Permissions} text=${node.permissions} /></dd>
              </dl>
            `
          : html`
              <${Placeholder}
                error=${error}
                isComplete=${isComplete}
                emptyText=${
                  at ? 'This node does not exist at this revision.' : 'This node does not exist.'
                }
              />
            `
      }
      <p class="links">
        ${
          last?.seq > 1 &&
          html`<a href=${routeUrl('tree', { path, at: last.seq - 1 })}>‹ Before the last change</a>`
        }
        ${at && html`<a href=${routeUrl('tree', { path, until: '' })}>Current version</a>`}
      </p>
      ${
        at &&
        node &&
        last?.seq &&
        !isReport() &&
        html`
          <p class="muted">To preview restoring this subtree, run on the host:</p>
          <${Command} name="restore" options=${{ at: last.seq }} operands=${[node.path]}
            prefix=${isExternalRepository() ? 'vxs' : null} />
        `
      }
      <h3>Changes to this subtree</h3>
      <${ChangeList} rows=${changes.rows} route=${route} />
      <${Expired} ranges=${changes.expired} />
      ${
        changes.rows.length === 0 &&
        html`
          <${Placeholder} error=${changes.error} isComplete=${changes.isComplete}
            emptyText="No changes in the history." />
        `
      }
    <//>
  `;
}

/// Moves through the sequence numbers of the time range. `seq` is the current position. Each
/// movement highlights the differences from the position at which it began.
function Slider({ route, seq }) {
  const { since, until } = route.fields;
  const [bounds] = useQuery(
    'top',
    { grouping: 'time', since, until, intervals: 1 },
    { keepsRows: true },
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
  const { change: commit, expired } = useNewestChange(
    true,
    { until: at },
    { isImmutable: isFixed, keepsRows: true },
  );
  const seq = isFixed ? Number(at) : commit?.seq;
  const from = route.fields.from ?? since ?? (commit?.seq > 1 ? commit.seq - 1 : null);
  const diff = useQuery(
    from === null ? null : 'diff',
    { from, to: at || 'now' },
    { maxRows: maxHighlights, keepsRows: true },
  );
  const changes = useMemo(() => new Map(diff.rows.map((row) => [row.path, row])), [diff.rows]);
  const changedDirectories = useMemo(
    () => new Set(diff.rows.flatMap((row) => ancestorsOf(row.path))),
    [diff.rows],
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
    revealed: path || (at && diff.rows[0]?.path),
    changes,
    changedDirectories,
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
                ${commit.author} ${commit.vm_label} ${commit.description}
              </span>
            `
          }
          ${
            changes.size > 0 &&
            html`
              <a class="differences" href=${routeUrl('compare', { from, to: at || 'now' })}>
                ${changes.size === maxHighlights && 'at least '}
                ${formatCount(listedChanges(diff.rows).length, 'difference')} from${' '}
                ${/^\d+$/.test(from) ? `#${from}` : 'the start of the range'}
              </a>
            `
          }
        </p>
      </div>
      <${Expired} ranges=${expired.filter((row) => row.candidate_seqs)} />
      <ul><${Children} path="/" depth=${0} tree=${tree} /></ul>
    </div>
    ${path && html`<${NodePanel} key=${path} path=${path} tree=${tree} route=${route} />`}
  `;
}
