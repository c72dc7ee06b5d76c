// The tree at any moment. Each node says who changed it, and one step leads to the tree before that.
import { Changes, nodes, Panel, Said } from './changes.js';
import { useAnswer } from './client.js';
import { html, useEffect, useState } from './preact.js';
import { go, to } from './route.js';

/// The last part of a path.
const nameOf = (path) => path.slice(path.lastIndexOf('/') + 1) || '/';
/// "/", "/local", "/local/domain"
function above(path) {
  const names = path.split('/').filter(Boolean).slice(0, -1);
  return ['/', ...names.map((_, i) => `/${names.slice(0, i + 1).join('/')}`)];
}

/// As a ref, it is called once for the node that becomes the selected one. It waits a frame, because a new element
/// is not in the document yet.
const reveal = (element) => requestAnimationFrame(() => element?.scrollIntoView({ block: 'nearest' }));

/// The nodes right below a path, and below those that are open.
function Children({ path, at, depth, opened, toggle, selected }) {
  const hasVms = path === '/local/domain';
  const answer = useAnswer('at', { moment: at || 'now', action: 'ls', path, depth: hasVms ? 2 : 1 }, at !== '');
  const { error, isComplete } = answer;
  const names = new Map(answer.rows.map((row) => [row.path, row.value]));
  const rows = hasVms ? answer.rows.filter((row) => row.path.split('/').length === 4) : answer.rows;
  const byNumbers = new Intl.Collator('en', { numeric: true });
  rows.sort((a, b) => byNumbers.compare(a.path, b.path));
  // A part is not shown, because rows that come later would push the selected one out of sight.
  if (rows.length === 0 || !isComplete) {
    return html`<li class="empty" style=${{ paddingLeft: `${depth * 16}px` }}><${Said} error=${error} isComplete=${isComplete}
      nothing=${error ? `${path} does not exist at this revision.` : 'No child nodes.'} /></li>`;
  }
  return rows.map((row) => {
    const isOpen = opened.has(row.path);
    return html`<li key=${row.path}>
      <div class=${`node ${row.path === selected ? 'open' : ''}`} style=${{ paddingLeft: `${depth * 16}px` }}
        ref=${row.path === selected ? reveal : null}>
        ${row.children > 0
          ? html`<button class="twisty" aria-expanded=${isOpen} aria-label=${`Children of ${nameOf(row.path)}`}
              onClick=${() => toggle(row.path)}>${isOpen ? '▾' : '▸'}</button>`
          : html`<span class="twisty" />`}
        <a data-row href=${to('tree', { path: row.path, at })}>
          <b>${nameOf(row.path)}</b>
          ${row.value !== '' && html`<q>${row.value}</q>`}
          ${hasVms && html`<span class="vm">${names.get(`${row.path}/name`)}</span>`}
          ${row.children > 0 && !isOpen && html`<small>${nodes(row.children)}</small>`}
        </a>
      </div>
      ${isOpen && row.children > 0 && html`<ul><${Children}
        path=${row.path} at=${at} depth=${depth + 1} opened=${opened} toggle=${toggle} selected=${selected} /></ul>`}
    </li>`;
  });
}

function Node({ path, at, route }) {
  const { rows, error, isComplete } = useAnswer('at', { moment: at || 'now', action: 'read', path }, at !== '');
  const changes = useAnswer('log', { path, until: at, limit: 20 }, at !== '');
  const [node] = rows;
  const [last] = changes.rows;
  const close = to('tree', { at });
  if (error?.status === 400) return html`<${Panel} title=${path} close=${close}><${Said} error=${error} /><//>`;
  return html`<${Panel} title=${path} close=${close}>
    ${node
      ? html`<dl>
          <dt>Value</dt><dd>${node.value === '' ? html`<i>empty</i>` : html`<q>${node.value}</q>`}</dd>
          <dt>Permissions</dt><dd>${node.permissions}</dd>
        </dl>`
      : html`<${Said} error=${error} isComplete=${isComplete} nothing=${at ? 'This node does not exist at this revision.' : 'This node does not exist.'} />`}
    <p class="links">
      ${last?.seq && html`<a class="before" href=${to('tree', { path, at: last.seq - 1 })}>◂ Before the last change</a>`}
      ${at && html`<a href=${to('tree', { path })}>Current version</a>`}
    </p>
    ${at && node && last?.seq && html`<p>To preview restoring this subtree, run on the host:${' '}
      <code>vxs restore ${node.path} --at ${last.seq}</code></p>`}
    <h3>Changes to this subtree</h3>
    <${Changes} rows=${changes.rows} route=${route} />
    ${changes.rows.length === 0 && html`<${Said} error=${changes.error} isComplete=${changes.isComplete} nothing="No changes in the history." />`}
  <//>`;
}

export function Tree({ route }) {
  const { path = '', at = '' } = route.fields;
  const [opened, setOpened] = useState(new Set());
  const toggle = (each) => {
    const next = new Set(opened);
    if (!next.delete(each)) next.add(each);
    setOpened(next);
  };
  useEffect(() => {
    if (path) setOpened(new Set([...opened, ...above(path), path]));
  }, [path]);
  const submit = (event) => {
    event.preventDefault();
    go('tree', { path, at: new FormData(event.target).get('at').trim() });
  };
  return html`
    <div class="view tree">
      <form class="filters" onSubmit=${submit}>
        <label>Revision
          <input key=${at} name="at" defaultValue=${at} placeholder="now" spellcheck=${false} autocomplete="off" /></label>
        <button>Show</button>
        ${at && html`<a href=${to('tree', { path })}>Now</a>`}
        <span class="hint">A time (22:35:10, -5m, 2026-12-19T22:35), sequence number, commit or pin</span>
      </form>
      <ul><${Children} path="/" at=${at} depth=${0} opened=${opened} toggle=${toggle} selected=${path} /></ul>
    </div>
    ${path && html`<${Node} key=${path} path=${path} at=${at} route=${route} />`}
  `;
}
