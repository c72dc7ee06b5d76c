// The frame around the views: where they are, search, and whether what is shown is current.
import { Change, Said } from './changes.js';
import { ask, follow, hostName, isCopy, takeToken, useAnswer, useIsDrawn } from './client.js';
import { help, useKeys } from './keys.js';
import { Lives } from './lives.js';
import { html, render, useEffect, useRef, useState } from './preact.js';
import { go, to, useRoute } from './route.js';

const views = {
  __proto__: null, // an address may name anything
  timeline: 'Timeline',
  log: 'Log',
  tree: 'Tree',
  conflicts: 'Conflicts',
  writers: 'Writers',
  hosts: 'Hosts',
  search: 'Search',
};
const states = {
  wait: ['…', 'Connecting'],
  live: ['live', 'New changes appear within one second'],
  copy: ['repository', 'Showing the history given by --repository. New commits appear automatically'],
  trouble: ['critical', 'vxs status reports a critical problem. The data shown may be out of date'],
  lost: ['disconnected', 'Reconnecting automatically. Check that vxs web and any SSH tunnel are still running'],
};

/// The components of the views by their names, or {error}. All but Lives are loaded only once `isWanted`, so that
/// the start page waits for fewer files.
function useComponents(isWanted) {
  const [components, setComponents] = useState({});
  useEffect(() => {
    if (!isWanted) return;
    Promise.all(Object.keys(views).filter((key) => key !== 'timeline').map((key) => import(`./${key}.js`))).then(
      (modules) => setComponents(Object.assign({}, ...modules)),
      () => setComponents({ error: new Error('Cannot load this view from the server. Reload the page.') }),
    );
  }, [isWanted]);
  return { ...components, Timeline: Lives };
}

/// The critical problems and warnings of `vxs status`. It is asked once a minute, because a dead daemon sends no change.
function useTroubles(isWanted) {
  const [troubles, setTroubles] = useState([]);
  useEffect(() => {
    if (!isWanted) return undefined;
    async function look() {
      try {
        if (document.hidden) return;
        for await (const row of ask('status')) if (row.problems) setTroubles(row.problems.filter((each) => each.severity !== 'info'));
      } catch {
        // follow() tells of a server that is gone.
      }
    }
    look();
    const timer = setInterval(look, 60_000);
    return () => clearInterval(timer);
  }, [isWanted]);
  return troubles;
}

function Top({ view, route, state, conflicts, openHelp }) {
  const hosts = useAnswer(useIsDrawn() ? 'fleet' : null, {}, true);
  const [text, title] = states[state];
  const submit = (event) => {
    event.preventDefault();
    go('search', { q: new FormData(event.target).get('q').trim() });
  };
  const named = Object.entries(views).filter(([key]) => key !== 'search' && (key !== 'hosts' || hosts.rows.length > 0));
  return html`<header id="top">
    <h1>vxenstored <small>${hostName()}</small></h1>
    <nav id="views">${named.map(([key, name]) => html`<a key=${key} href=${to(key)}
      aria-current=${view === key ? 'page' : null}>${name}
      ${key === 'conflicts' && conflicts.rows.length > 0 && html` <small>${conflicts.rows.length}</small>`}</a>`)}</nav>
    <form role="search" onSubmit=${submit}><input id="search" name="q" key=${route.fields.q} defaultValue=${route.fields.q ?? ''}
      placeholder="Search VMs, paths, commands and values (/)" aria-label="Search" spellcheck=${false} autocomplete="off" /></form>
    <span class=${`state ${state}`} title=${title} role="status">${text}</span>
    <button class="keys" onClick=${openHelp} title="Keyboard shortcuts (?)" aria-label="Keyboard shortcuts">?</button>
  </header>`;
}

const Help = ({ close }) => html`<div class="help" role="dialog" aria-label="Keyboard shortcuts" onClick=${close}><div>
  <h2>Keyboard shortcuts</h2>
  <dl>${help.map(([key, what]) => html`<dt><kbd>${key}</kbd></dt><dd>${what}</dd>`)}</dl>
</div></div>`;

const Refused = () => html`<main class="refused"><div>
  <h1>Access token missing or expired</h1>
  <p>Open the full URL printed by <code>vxs web</code>, including the token at the end.
  The token changes each time <code>vxs web</code> starts.</p>
</div></main>`;

function App() {
  const route = useRoute();
  const [state, setState] = useState('wait');
  const [hasHelp, setHelp] = useState(false);
  const isHelpOpen = useRef(false);
  isHelpOpen.current = hasHelp;
  useKeys((wanted) => {
    const was = isHelpOpen.current;
    setHelp(wanted && !was);
    return was;
  });
  const isDrawn = useIsDrawn();
  useEffect(() => (isDrawn ? follow(setState) : undefined), [isDrawn]);
  const view = route.view in views ? route.view : 'timeline';
  const components = useComponents(isDrawn || view !== 'timeline');
  useEffect(() => {
    document.title = [views[view], hostName(), 'vxenstored'].filter(Boolean).join(' – ');
  }, [view]);
  const conflicts = useAnswer(isDrawn || route.view === 'conflicts' ? 'conflicts' : null);
  const troubles = useTroubles(state === 'live' && !isCopy());
  const whileLive = isCopy() ? 'copy' : troubles.some((each) => each.severity === 'critical') ? 'trouble' : 'live';
  if (state === 'refused') return html`<${Refused} />`;
  const View = components[views[view]];
  const { change, ...fields } = route.fields;
  return html`
    <${Top} view=${view} route=${route} state=${state === 'live' ? whileLive : state} conflicts=${conflicts}
      openHelp=${() => setHelp(true)} />
    ${troubles.map(({ severity, message, advice }) => html`<p class=${severity === 'critical' ? 'note bad' : 'note'} role=${severity === 'critical' ? 'alert' : 'note'}><b>${message}</b> ${advice}</p>`)}
    ${conflicts.note && html`<p class="note">${conflicts.note}</p>`}
    <main class=${change ? 'has-change' : ''}>
      ${View ? html`<${View} route=${route} conflicts=${conflicts} />` : html`<${Said} error=${components.error} />`}
      ${change && html`<${Change} key=${change} name=${change} close=${to(route.view, fields)} />`}
    </main>
    ${hasHelp && html`<${Help} close=${() => setHelp(false)} />`}
  `;
}

takeToken();
// Somebody may put the address of the next server into the same tab.
addEventListener('hashchange', () => takeToken() && location.reload());
render(html`<${App} />`, document.body);
