// The application shell: navigation, the search box and the connection status.
import { ChangePanel, Placeholder } from './changes.js';
import { followHistory, hostName, isExternalRepository, storeTokenFromUrl, streamRows, useHasPainted, useQuery } from './client.js';
import { shortcuts, useKeyboardShortcuts } from './keyboard.js';
import { html, render, useEffect, useRef, useState } from './preact.js';
import { navigate, routeUrl, useRoute } from './route.js';
import { Timeline } from './timeline.js';

const views = {
  __proto__: null, // The keys are looked up with untrusted input from the URL.
  timeline: 'Timeline',
  log: 'Log',
  tree: 'Tree',
  conflicts: 'Conflicts',
  writers: 'Writers',
  hosts: 'Hosts',
  search: 'Search',
};
const statusBadges = {
  connecting: ['…', 'Connecting'],
  live: ['live', 'New changes appear within one second'],
  repository: ['repository', 'Showing the history given by --repository. New commits appear automatically'],
  critical: ['critical', 'vxs status reports a critical problem. The data shown may be out of date'],
  disconnected: ['disconnected', 'Reconnecting automatically. Check that vxs web and any SSH tunnel are still running'],
};

/// Returns the view components by name, or {error} if loading failed. All views except Timeline are
/// loaded only once `isEnabled` is true, so that the start page needs fewer files.
function useComponents(isEnabled) {
  const [components, setComponents] = useState({});
  useEffect(() => {
    if (!isEnabled) return;
    Promise.all(Object.keys(views).filter((key) => key !== 'timeline').map((key) => import(`./${key}.js`))).then(
      (modules) => setComponents(Object.assign({}, ...modules)),
      () => setComponents({ error: new Error('Cannot load this view from the server. Reload the page.') }),
    );
  }, [isEnabled]);
  return { ...components, Timeline };
}

/// Returns the critical problems and warnings from `vxs status`. Polls once a minute, because a
/// crashed daemon produces no change that would trigger a refresh.
function useProblems(isEnabled) {
  const [problems, setProblems] = useState([]);
  useEffect(() => {
    if (!isEnabled) return undefined;
    async function poll() {
      try {
        if (document.hidden) return;
        for await (const row of streamRows('status')) if (row.problems) setProblems(row.problems.filter((problem) => problem.severity !== 'info'));
      } catch {
        // followHistory() already reports an unreachable server.
      }
    }
    poll();
    const timer = setInterval(poll, 60_000);
    return () => clearInterval(timer);
  }, [isEnabled]);
  return problems;
}

function Header({ view, route, state, conflicts, openHelp }) {
  const hosts = useQuery(useHasPainted() ? 'fleet' : null, {}, true);
  const [text, title] = statusBadges[state];
  const submit = (event) => {
    event.preventDefault();
    navigate('search', { q: new FormData(event.target).get('q').trim() });
  };
  const tabs = Object.entries(views).filter(([key]) => key !== 'search' && (key !== 'hosts' || hosts.rows.length > 0));
  return html`<header id="top">
    <h1>vxenstored <small>${hostName()}</small></h1>
    <nav id="views">${tabs.map(([key, name]) => html`<a key=${key} href=${routeUrl(key)}
      aria-current=${view === key ? 'page' : null}>${name}
      ${key === 'conflicts' && conflicts.rows.length > 0 && html` <small>${conflicts.rows.length}</small>`}</a>`)}</nav>
    <form role="search" onSubmit=${submit}><input id="search" name="q" key=${route.fields.q} defaultValue=${route.fields.q ?? ''}
      placeholder="Search VMs, paths, commands and values (/)" aria-label="Search" spellcheck=${false} autocomplete="off" /></form>
    <span class=${`state ${state}`} title=${title} role="status">${text}</span>
    <button class="shortcuts" onClick=${openHelp} title="Keyboard shortcuts (?)" aria-label="Keyboard shortcuts">?</button>
  </header>`;
}

const HelpDialog = ({ close }) => html`<div class="help" role="dialog" aria-label="Keyboard shortcuts" onClick=${close}><div>
  <h2>Keyboard shortcuts</h2>
  <dl>${shortcuts.map(([key, description]) => html`<dt><kbd>${key}</kbd></dt><dd>${description}</dd>`)}</dl>
</div></div>`;

const Unauthorised = () => html`<main class="unauthorised"><div>
  <h1>Access token missing or expired</h1>
  <p>Open the full URL printed by <code>vxs web</code>, including the token at the end.
  The token changes each time <code>vxs web</code> starts.</p>
</div></main>`;

function App() {
  const route = useRoute();
  const [state, setState] = useState('connecting');
  const [showHelp, setShowHelp] = useState(false);
  const isHelpOpen = useRef(false);
  isHelpOpen.current = showHelp;
  useKeyboardShortcuts((shouldToggle) => {
    const wasOpen = isHelpOpen.current;
    setShowHelp(shouldToggle && !wasOpen);
    return wasOpen;
  });
  const hasPainted = useHasPainted();
  useEffect(() => (hasPainted ? followHistory(setState) : undefined), [hasPainted]);
  const view = route.view in views ? route.view : 'timeline';
  const components = useComponents(hasPainted || view !== 'timeline');
  useEffect(() => {
    document.title = [views[view], hostName(), 'vxenstored'].filter(Boolean).join(' – ');
  }, [view]);
  const conflicts = useQuery(hasPainted || route.view === 'conflicts' ? 'conflicts' : null);
  const problems = useProblems(state === 'live' && !isExternalRepository());
  const connectedState = isExternalRepository() ? 'repository' : problems.some((problem) => problem.severity === 'critical') ? 'critical' : 'live';
  if (state === 'unauthorised') return html`<${Unauthorised} />`;
  const View = components[views[view]];
  const { change, ...fields } = route.fields;
  return html`
    <${Header} view=${view} route=${route} state=${state === 'live' ? connectedState : state} conflicts=${conflicts}
      openHelp=${() => setShowHelp(true)} />
    ${problems.map(({ severity, message, advice }) => html`<p class=${severity === 'critical' ? 'note bad' : 'note'} role=${severity === 'critical' ? 'alert' : 'note'}><b>${message}</b> ${advice}</p>`)}
    ${conflicts.note && html`<p class="note">${conflicts.note}</p>`}
    <main class=${change ? 'has-change' : ''}>
      ${View ? html`<${View} route=${route} conflicts=${conflicts} />` : html`<${Placeholder} error=${components.error} />`}
      ${change && html`<${ChangePanel} key=${change} name=${change} close=${routeUrl(route.view, fields)} />`}
    </main>
    ${showHelp && html`<${HelpDialog} close=${() => setShowHelp(false)} />`}
  `;
}

storeTokenFromUrl();
// The user may paste the URL of a restarted server, with a new token, into the same tab.
addEventListener('hashchange', () => storeTokenFromUrl() && location.reload());
render(html`<${App} />`, document.body);
