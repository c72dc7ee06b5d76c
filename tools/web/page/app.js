// The frame around the views: where they are, search, and whether what is shown is current.
import { Change, Said } from './changes.js';
import { ask, follow, hostName, isCopy, takeToken, useAnswer, useIsDrawn } from './client.js';
import { help, useKeys } from './keys.js';
import { Lives } from './lives.js';
import { html, render, useEffect, useRef, useState } from './preact.js';
import { go, to, useRoute } from './route.js';

const views = {
  __proto__: null, // an address may name anything
  lives: 'Lives',
  log: 'Log',
  tree: 'Tree',
  conflicts: 'Conflicts',
  writers: 'Writers',
  hosts: 'Hosts',
  search: 'Search',
};
const states = {
  wait: ['…', 'Connecting'],
  live: ['live', 'Changes appear here within a second'],
  copy: ['recorded', 'This history was named with --repository. What is added to it appears here'],
  trouble: ['trouble', 'vxs status reports a critical problem. What is shown may be old'],
  lost: ['no connection', 'Does vxs web still run, and the ssh to it? This page tries again by itself'],
};

/// The components of the views by their names, or {error}. All but Lives are loaded only once `isWanted`, so that
/// the start page waits for fewer files.
function useComponents(isWanted) {
  const [components, setComponents] = useState({});
  useEffect(() => {
    if (!isWanted) return;
    Promise.all(Object.keys(views).map((key) => import(`./${key}.js`))).then(
      (modules) => setComponents(Object.assign({}, ...modules)),
      () => setComponents({ error: new Error('The server did not send this view. Load the page again.') }),
    );
  }, [isWanted]);
  return { ...components, Lives };
}

/// The critical problems and warnings of `vxs status`. It is asked once a minute, because a dead daemon sends no change.
function useTroubles(isWanted) {
  const [troubles, setTroubles] = useState([]);
  useEffect(() => {
    if (!isWanted) return undefined;
    async function look() {
      try {
        if (document.hidden) return;
        for await (const row of ask('status')) if (row.troubles) setTroubles(row.troubles.filter((each) => each.severity !== 'info'));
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
    <h1>${hostName()}</h1>
    <nav id="views">${named.map(([key, name]) => html`<a key=${key} href=${to(key)}
      aria-current=${view === key ? 'page' : null}>${name}
      ${key === 'conflicts' && conflicts.rows.length > 0 && html` <small>${conflicts.rows.length}</small>`}</a>`)}</nav>
    <form role="search" onSubmit=${submit}><input id="search" name="q" key=${route.fields.q} defaultValue=${route.fields.q ?? ''}
      placeholder="VM, path, command, value …  ( / )" aria-label="Search" spellcheck=${false} autocomplete="off" /></form>
    <span class=${`state ${state}`} title=${title} role="status">${text}</span>
    <button class="keys" onClick=${openHelp} title="Keys (?)" aria-label="Keys">?</button>
  </header>`;
}

const Help = ({ close }) => html`<div class="help" role="dialog" aria-label="Keys" onClick=${close}><div>
  <h2>Keys</h2>
  <dl>${help.map(([key, what]) => html`<dt><kbd>${key}</kbd></dt><dd>${what}</dd>`)}</dl>
</div></div>`;

const Refused = () => html`<main class="refused"><div>
  <h1>This page needs its token</h1>
  <p>Open the whole address that <code>vxs web</code> printed, up to its end. It is another one each time
  <code>vxs web</code> starts.</p>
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
  const view = route.view in views ? route.view : 'lives';
  const components = useComponents(isDrawn || view !== 'lives');
  useEffect(() => {
    document.title = `${views[view]} – ${hostName()}`;
  }, [view]);
  const conflicts = useAnswer(isDrawn || route.view === 'conflicts' ? 'conflicts' : null);
  const troubles = useTroubles(state === 'live' && !isCopy());
  const whileLive = isCopy() ? 'copy' : troubles.some((each) => each.urgent) ? 'trouble' : 'live';
  if (state === 'refused') return html`<${Refused} />`;
  const View = components[views[view]];
  const { change, ...fields } = route.fields;
  return html`
    <${Top} view=${view} route=${route} state=${state === 'live' ? whileLive : state} conflicts=${conflicts}
      openHelp=${() => setHelp(true)} />
    ${troubles.map(({ urgent, what, advice }) => html`<p class=${urgent ? 'note bad' : 'note'} role=${urgent ? 'alert' : 'note'}><b>${what}</b> ${advice}</p>`)}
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
