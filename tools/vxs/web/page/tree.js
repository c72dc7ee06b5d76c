// The Tree view: browses the Xenstore tree at any revision. A node's panel lists its changes and
// links to the tree before the last one.
import { ChangeList, formatNodeCount, Panel, Placeholder } from './changes.js';
import { useQuery } from './client.js';
import { html, useEffect, useState } from './preact.js';
import { navigate, routeUrl } from './route.js';

/// Returns the last component of a path.
const baseName = (path) => path.slice(path.lastIndexOf('/') + 1) || '/';
/// Returns the ancestors of a path: "/" and "/local" for "/local/domain".
function ancestorsOf(path) {
  const names = path.split('/').filter(Boolean).slice(0, -1);
  return ['/', ...names.map((_, i) => `/${names.slice(0, i + 1).join('/')}`)];
}

/// A ref callback that scrolls the newly selected node into view. It waits for one frame, because a
/// new element is not yet attached to the document.
const reveal = (element) => requestAnimationFrame(() => element?.scrollIntoView({ block: 'nearest' }));

/// Lists the children of `path`, recursing into those that are expanded.
function Children({ path, at, depth, opened, toggle, selected }) {
  const hasVms = path === '/local/domain';
  const result = useQuery('at', { rev: at || 'now', action: 'ls', path, depth: hasVms ? 2 : 1 }, at !== '');
  const { error, isComplete } = result;
  const names = new Map(result.rows.map((row) => [row.path, row.value]));
  const rows = hasVms ? result.rows.filter((row) => row.path.split('/').length === 4) : result.rows;
  const collator = new Intl.Collator('en', { numeric: true });
  rows.sort((a, b) => collator.compare(a.path, b.path));
  // Do not show partial results: rows that arrive later could push the selected node out of view.
  if (rows.length === 0 || !isComplete) {
    return html`<li class="empty" style=${{ paddingLeft: `${depth * 16}px` }}><${Placeholder} error=${error} isComplete=${isComplete}
      emptyText=${error ? `${path} does not exist at this revision.` : 'No child nodes.'} /></li>`;
  }
  return rows.map((row) => {
    const isOpen = opened.has(row.path);
    return html`<li key=${row.path}>
      <div class=${`node ${row.path === selected ? 'open' : ''}`} style=${{ paddingLeft: `${depth * 16}px` }}
        ref=${row.path === selected ? reveal : null}>
        ${row.child_count > 0
          ? html`<button class="twisty" aria-expanded=${isOpen} aria-label=${`Children of ${baseName(row.path)}`}
              onClick=${() => toggle(row.path)}>${isOpen ? '▾' : '▸'}</button>`
          : html`<span class="twisty" />`}
        <a data-row href=${routeUrl('tree', { path: row.path, at })}>
          <b>${baseName(row.path)}</b>
          ${row.value !== '' && html`<q>${row.value}</q>`}
          ${hasVms && html`<span class="vm">${names.get(`${row.path}/name`)}</span>`}
          ${row.child_count > 0 && !isOpen && html`<small>${formatNodeCount(row.child_count)}</small>`}
        </a>
      </div>
      ${isOpen && row.child_count > 0 && html`<ul><${Children}
        path=${row.path} at=${at} depth=${depth + 1} opened=${opened} toggle=${toggle} selected=${selected} /></ul>`}
    </li>`;
  });
}

function NodePanel({ path, at, route }) {
  const { rows, error, isComplete } = useQuery('at', { rev: at || 'now', action: 'read', path }, at !== '');
  const changes = useQuery('log', { path, until: at, limit: 20 }, at !== '');
  const [node] = rows;
  const [last] = changes.rows;
  const close = routeUrl('tree', { at });
  if (error?.status === 400) return html`<${Panel} title=${path} close=${close}><${Placeholder} error=${error} /><//>`;
  return html`<${Panel} title=${path} close=${close}>
    ${node
      ? html`<dl>
          <dt>Value</dt><dd>${node.value === '' ? html`<i>empty</i>` : html`<q>${node.value}</q>`}</dd>
          <dt>Permissions</dt><dd>${node.permissions}</dd>
        </dl>`
      : html`<${Placeholder} error=${error} isComplete=${isComplete} emptyText=${at ? 'This node does not exist at this revision.' : 'This node does not exist.'} />`}
    <p class="links">
      ${last?.seq && html`<a href=${routeUrl('tree', { path, at: last.seq - 1 })}>◂ Before the last change</a>`}
      ${at && html`<a href=${routeUrl('tree', { path })}>Current version</a>`}
    </p>
    ${at && node && last?.seq && html`<p>To preview restoring this subtree, run on the host:${' '}
      <code>vxs restore ${node.path} --at ${last.seq}</code></p>`}
    <h3>Changes to this subtree</h3>
    <${ChangeList} rows=${changes.rows} route=${route} />
    ${changes.rows.length === 0 && html`<${Placeholder} error=${changes.error} isComplete=${changes.isComplete} emptyText="No changes in the history." />`}
  <//>`;
}

export function Tree({ route }) {
  const { path = '', at = '' } = route.fields;
  const [opened, setOpened] = useState(new Set());
  const toggle = (nodePath) => {
    const next = new Set(opened);
    if (!next.delete(nodePath)) next.add(nodePath);
    setOpened(next);
  };
  useEffect(() => {
    if (path) setOpened(new Set([...opened, ...ancestorsOf(path), path]));
  }, [path]);
  const submit = (event) => {
    event.preventDefault();
    navigate('tree', { path, at: new FormData(event.target).get('at').trim() });
  };
  return html`
    <div class="view tree">
      <form class="filters" onSubmit=${submit}>
        <label>Revision
          <input key=${at} name="at" defaultValue=${at} placeholder="now" spellcheck=${false} autocomplete="off" /></label>
        <button>Show</button>
        ${at && html`<a href=${routeUrl('tree', { path })}>Now</a>`}
        <span class="hint">A time (22:35:10, -5m, 2026-12-19T22:35), sequence number, commit or pin</span>
      </form>
      <ul><${Children} path="/" at=${at} depth=${0} opened=${opened} toggle=${toggle} selected=${path} /></ul>
    </div>
    ${path && html`<${NodePanel} key=${path} path=${path} at=${at} route=${route} />`}
  `;
}
