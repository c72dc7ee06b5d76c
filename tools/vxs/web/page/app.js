// The application shell: the navigation bar, view selection and the connection to the server.
import { ChangePanel } from './changes.js';
import { followHistory, useHasPainted, usePeriodicRefresh, useQuery } from './client.js';
import { shortcuts, useKeyboardShortcuts } from './keyboard.js';
import { Answers, Placeholder } from './limits.js';
import { Overview, useStatus } from './overview.js';
import { html, render, useEffect, useErrorBoundary, useRef, useState } from './preact.js';
import { RangePicker } from './range.js';
import { navigate, routeUrl, useRoute } from './route.js';
import { SearchBox } from './search_box.js';
import { hostName, isOtherHost, memberName, shareToken, storeTokenFromUrl } from './session.js';
import { parseTime } from './time.js';
import { Timeline } from './timeline.js';
import { capitalise, classes, StatusContext } from './widgets.js';

const views = {
  __proto__: null, // The keys are looked up with untrusted input from the URL.
  timeline: 'Timeline',
  log: 'Log',
  tree: 'Tree',
  compare: 'Compare',
  transactions: 'Transactions',
  writers: 'Writers',
  hosts: 'Hosts',
  search: 'Search',
};

/// Returns the component of a view, or a placeholder while its file is loading. Each view except
/// Timeline is loaded when it is first shown.
function useView(view) {
  const [loaded, setLoaded] = useState({ timeline: Timeline });
  useEffect(() => {
    if (loaded[view]) return;
    const error = new Error('Cannot load this view from the server. Reload the page.');
    import(`./${view}.js`)
      .then(
        (module) => module[views[view]],
        () => () => html`<${Placeholder} query=${{ error }} />`,
      )
      .then((component) => setLoaded((old) => ({ ...old, [view]: component })));
  }, [view]);
  return loaded[view] ?? Placeholder;
}

/// Keeps the view, but not its fields, because their numbers mean something else on another host.
function HostSelector({ view, status, copy }) {
  const { rows } = useQuery(
    useHasPainted() ? 'pool-copies' : null,
    {},
    { isImmutable: true, isLookup: true },
  );
  const earlier = Array.from(
    { length: copy?.earlier_histories ?? 0 },
    (_, i) => `${copy.host}~${i + 1}`,
  );
  const copied = status?.copied_hosts ?? []; // These are known even without a quorum.
  const names = new Set([
    memberName(),
    hostName(),
    ...copied,
    ...earlier,
    ...rows.map((row) => row.host),
  ]);
  const select = ({ target }) =>
    navigate(routeUrl(view, { host: target.value, since: '', until: '' }));
  return html`
    <select id="host" aria-label="Host" value=${hostName()} onChange=${select}>
      ${[...names]
        .filter(Boolean)
        .sort()
        .map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
    </select>
  `;
}

function Header({ view, route, status, copy, openHelp }) {
  const tabs = Object.entries(views).filter(
    ([key]) => key !== 'search' && (key !== 'hosts' || memberName()),
  );
  const version = status?.daemon?.version || status?.vxs_version;
  const hasTimes = !status?.history?.time || parseTime(status.history.time) > 0;
  return html`
    <header id="top">
      <h1>
        <a href=${routeUrl('timeline')}>vxenstored</a>${' '}
        <small class="version" title=${version}>${version?.split('+')[0]}</small>
        ${!memberName() && hostName() && html`<span class="host">${hostName()}</span>`}
      </h1>
      ${memberName() && html`<${HostSelector} view=${view} status=${status} copy=${copy} />`}
      <nav id="views" aria-label="Views">
        ${tabs.map(
          ([key, name]) => html`
            <a key=${key} href=${routeUrl(key)} aria-current=${view === key ? 'page' : null}>
              ${name}
            </a>
          `,
        )}
      </nav>
      <${SearchBox} key=${route.fields.q} initialText=${route.fields.q ?? ''} />
      ${hasTimes && html`<${RangePicker} route=${route} />`}
      <button class="shortcuts" onClick=${openHelp} title="Keyboard shortcuts (?)"
        aria-label="Keyboard shortcuts">
        ?
      </button>
    </header>
  `;
}

const HelpDialog = ({ close }) => html`
  <div class="help" role="dialog" aria-label="Keyboard shortcuts" onClick=${close}>
    <div>
      <h2>Keyboard shortcuts</h2>
      <dl>
        ${shortcuts.map(
          ([key, description, control]) => html`
            <dt data-control=${control}><kbd>${key}</kbd></dt>
            <dd data-control=${control}>${description}</dd>
          `,
        )}
      </dl>
    </div>
  </div>
`;

const Unauthorised = () => html`
  <main class="unauthorised">
    <div>
      <h1>Access token missing or expired</h1>
      <p>
        Open the full URL printed by${' '}
        <code>vxs web</code>
        , including the token at the end. The token changes each time${' '}
        <code>vxs web</code>${' '}
        starts.
      </p>
    </div>
  </main>
`;

/// Confines an exception during rendering to `children`, until the URL changes.
function ErrorBoundary({ route, children }) {
  const [error, reset] = useErrorBoundary((caught) => console.error(caught));
  useEffect(() => void (error && reset()), [route]);
  if (!error) return children;
  return html`<p class="placeholder error">Cannot display this view: ${error.message}</p>`;
}

function HostPage({ route }) {
  const [connection, setConnection] = useState('connecting');
  const [pulse, setPulse] = useState('');
  const [showHelp, setShowHelp] = useState(false);
  const isHelpOpen = useRef(false);
  isHelpOpen.current = showHelp;
  useKeyboardShortcuts((shouldToggle) => {
    const wasOpen = isHelpOpen.current;
    setShowHelp(shouldToggle && !wasOpen);
    return wasOpen;
  });
  const hasPainted = useHasPainted();
  useEffect(() => (hasPainted ? followHistory(setConnection, setPulse) : undefined), [hasPainted]);
  const view = route.view in views ? route.view : 'timeline';
  const View = useView(view);
  useEffect(() => {
    document.title = [views[view], hostName(), 'vxenstored'].filter(Boolean).join(' – ');
  }, [view]);
  const { copy } = useQuery(
    hasPainted ? 'log' : null,
    { limit: 1 },
    { isBackground: true, isLookup: true },
  );
  usePeriodicRefresh(isOtherHost());
  const status = useStatus(['live', 'unavailable'].includes(connection), pulse);
  if (connection === 'unauthorised') return html`<${Unauthorised} />`;
  const { change } = route.fields;
  return html`
    <${StatusContext.Provider} value=${status}>
      <${Header} view=${view} route=${route} status=${status} copy=${copy}
        openHelp=${() => setShowHelp(true)} />
      <${Overview} connection=${connection} pulse=${pulse} status=${status} />
      ${
        copy &&
        html`
        <p id="copy" class=${classes('note', copy.is_stale && 'warning')} role="status">
          ${capitalise(copy.message)}.
        </p>
      `
      }
      <${Answers} kind=${change && 'has-change'}>
        <${ErrorBoundary} route=${route}>
          <${View} route=${route} />
          ${change && html`<${ChangePanel} name=${change} view=${view} />`}
        <//>
      <//>
      ${showHelp && html`<${HelpDialog} close=${() => setShowHelp(false)} />`}
    <//>
  `;
}

/// The key discards all results when another host is selected.
function App() {
  const route = useRoute();
  return html`<${HostPage} key=${hostName()} route=${route} />`;
}

storeTokenFromUrl();
// The user may paste the URL of a restarted server, with a new token, into the same tab.
addEventListener('hashchange', ({ oldURL }) => {
  if (storeTokenFromUrl(new URL(oldURL).hash)) location.reload();
});
const noTokenTimer = setTimeout(() => render(html`<${Unauthorised} />`, document.body), 500);
shareToken().then(() => {
  clearTimeout(noTokenTimer);
  render(html`<${App} />`, document.body);
});
