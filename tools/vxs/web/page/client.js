// The API client. Each request runs a vxs command, and the response is its `--json` output, one
// object per line. vxs-json(5) documents the fields.
import { useEffect, useLayoutEffect, useState } from './preact.js';
import { parseRoute } from './route.js';
import { withTimeZone } from './time.js';

const sessionKeys = ['token', 'host', 'copy', 'member'];
const storeSession = (session) =>
  sessionKeys.forEach((key) => sessionStorage.setItem(key, session[key] ?? ''));
const authorisation = (token) => ({ Authorization: `Bearer ${token ?? ''}` });

/// Moves the parameters of the URL that `vxs web` prints (#host=xen1&token=…) into session storage,
/// which is private to this tab. Returns false if the URL has no token.
export function storeTokenFromUrl() {
  const params = new URLSearchParams(location.hash.slice(1));
  if (!params.has('token')) return false;
  storeSession(Object.fromEntries(params));
  history.replaceState(null, '', '#/');
  return true;
}

/// Passes the token between the open tabs of this origin, so that a link works in a new tab. The
/// promise resolves once this tab has a token. A cookie would also reach servers on other ports of
/// localhost, and local storage would keep the token for the next program that uses this port.
export function shareToken() {
  const channel = new BroadcastChannel('session');
  const hasToken = () => Boolean(sessionStorage.getItem('token'));
  return new Promise((resolve) => {
    channel.onmessage = async ({ data }) => {
      if (data === 'request') {
        if (hasToken()) channel.postMessage({ ...sessionStorage });
      } else if (!hasToken()) {
        // The other tab may be left over from an earlier server.
        const request = { method: 'HEAD', headers: authorisation(data.token) };
        const response = await fetch('/api/status', request).catch(() => null);
        if (!response?.ok) return;
        storeSession(data);
        resolve();
      }
    };
    if (hasToken()) resolve();
    else channel.postMessage('request');
  });
}

/// Returns the name of the server's host in its pool, or '' if no other host can be selected.
export const memberName = () => sessionStorage.getItem('member') ?? '';
/// Returns the host whose history the page shows.
export const hostName = () =>
  (memberName() && parseRoute().fields.host) || (sessionStorage.getItem('host') ?? '');
export const isOtherHost = () => memberName() !== '' && hostName() !== memberName();
/// Returns true if the history comes from --repository.
export const isSavedHistory = () => Boolean(sessionStorage.getItem('copy'));
/// Returns true if the server's own daemon does not write the history.
export const isExternalRepository = () => isSavedHistory() || isOtherHost();
/// Returns true if the history is a file from `vxs report`.
export const isReport = () => sessionStorage.getItem('copy') === 'report';
/// Returns true if the history was converted from a log, a dump or a daemon's tree.
export const isConversion = () => sessionStorage.getItem('copy') === 'once';

/// Guests control names and values. Invisible characters and bidirectional controls are escaped as
/// in vxs: \n, \x1b, \u202e.
const invisibleCharacters =
  // eslint-disable-next-line no-control-regex
  /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g;
const escapes = { '\n': '\\n', '\t': '\\t', '\r': '\\r', '\0': '\\0' };
export function escapeInvisible(text) {
  return text.replace(invisibleCharacters, (c) => {
    const code = c.charCodeAt(0).toString(16);
    return (
      escapes[c] ??
      (code.length > 2 ? `\\u${code.padStart(4, '0')}` : `\\x${code.padStart(2, '0')}`)
    );
  });
}
/// Replaces each field NAME with the escaped bytes of NAME_base64, which vxs adds for binary data.
function decodeBase64Fields(row) {
  for (const [key, value] of Object.entries(row)) {
    if (!key.endsWith('_base64')) continue;
    const bytes = atob(value).replace(/[\x80-\xff]/g, (c) => `\\x${c.charCodeAt(0).toString(16)}`);
    row[key.slice(0, -'_base64'.length)] = escapeInvisible(bytes);
  }
  return row;
}
const parseRow = (line) =>
  JSON.parse(line, (_, value) => {
    if (typeof value === 'string') return escapeInvisible(value);
    return value !== null && typeof value === 'object' && !Array.isArray(value)
      ? decodeBase64Fields(value)
      : value;
  });

export class ApiError extends Error {
  constructor(text, status) {
    super(text);
    this.status = status;
  }
}

function apiUrl(command, fields) {
  const query = new URLSearchParams();
  if (memberName() && !command.startsWith('pool')) query.set('host', hostName());
  for (const [name, value] of Object.entries(fields)) {
    for (const item of [value].flat()) {
      if (item === undefined || item === null || item === '' || item === false) continue;
      query.append(
        name,
        ['since', 'until', 'at', 'from', 'to'].includes(name) ? withTimeZone(item) : item,
      );
    }
  }
  return `/api/${command}?${query}`;
}

/// Runs a command and yields its rows as they arrive. `signal` cancels the request. Throws ApiError
/// if vxs or the server reports an error, or the browser's own exception if the server is
/// unreachable. Omits the row with the age of a copy, unless `includesCopy` is set.
export async function* streamRows(command, fields = {}, signal = undefined, includesCopy = false) {
  const response = await fetch(apiUrl(command, fields), {
    headers: authorisation(sessionStorage.getItem('token')),
    signal,
  });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let partialLine = '';
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      const lines = (partialLine + value).split('\n');
      partialLine = lines.pop();
      for (const line of lines) {
        if (line === '') continue; // Keep-alive.
        const row = parseRow(line);
        if (row.error !== undefined && !row.schema) throw new ApiError(row.error, response.status);
        if (includesCopy || !row.schema?.startsWith('copy_note/')) yield row;
      }
    }
  } finally {
    reader.cancel().catch(() => {}); // Terminates the command if the caller stopped early.
  }
}

const maxPauseMs = 5000;

/// A set of queries that run again when the history changes.
class RefreshGroup {
  queries = new Set(); // The refresh function of each mounted query.
  #isStale = false;
  #isBusy = false;
  #nextTime = 0;

  constructor(minPauseMs) {
    this.minPauseMs = minPauseMs;
  }

  async schedule() {
    this.#isStale = true;
    if (this.#isBusy) return;
    this.#isBusy = true;
    while (this.#isStale) {
      await new Promise((resolve) => setTimeout(resolve, this.#nextTime - performance.now()));
      this.#isStale = false;
      const start = performance.now();
      await Promise.all([...this.queries].map((run) => run()));
      const end = performance.now();
      // Pause nine times as long as the refresh took, so that refreshing uses at most 10% of the
      // server's time, but never so long that the page appears to be frozen.
      this.#nextTime = end + Math.max(this.minPauseMs, Math.min(9 * (end - start), maxPauseMs));
    }
    this.#isBusy = false;
  }
}
const foreground = new RefreshGroup(150);
const background = new RefreshGroup(3000);
const pool = new RefreshGroup(3000); // These queries are slow while a host is unreachable.
const scheduleRefresh = () => [foreground, background, pool].forEach((group) => group.schedule());

/// While `isEnabled` is set, also refreshes the queries every ten seconds. This is for results that
/// change without a commit, such as a wait that times out.
export function usePeriodicRefresh(isEnabled) {
  useEffect(() => {
    const interval =
      isEnabled &&
      !isSavedHistory() &&
      setInterval(() => document.hidden || scheduleRefresh(), 10_000);
    return () => clearInterval(interval);
  }, [isEnabled]);
}

/// Refreshes the queries whenever the history changes, as long as the page is visible. Calls
/// `onStatus` with 'live', 'disconnected', 'unavailable' or 'unauthorised'.
/// Returns a function that stops it.
export function followHistory(onStatus) {
  let controller = new AbortController();
  async function listen(signal) {
    for (let retryDelay = 1000; !signal.aborted; retryDelay = Math.min(2 * retryDelay, 15_000)) {
      try {
        for await (const row of streamRows(
          'log',
          { path: '/', follow: 1, graph: 1, limit: 1 },
          signal,
        )) {
          if (row.note === undefined) onStatus('live');
          retryDelay = 1000;
          scheduleRefresh();
        }
      } catch (error) {
        if (signal.aborted) return;
        const failure = isOtherHost() && error.status ? 'unavailable' : 'disconnected';
        onStatus(error.status === 401 ? 'unauthorised' : failure);
        if (error.status === 401) return;
      }
      await new Promise((resolve) => setTimeout(resolve, retryDelay));
    }
  }
  const restart = () => {
    controller.abort();
    controller = new AbortController();
    if (!document.hidden) listen(controller.signal);
  };
  document.addEventListener('visibilitychange', restart);
  restart();
  return () => {
    document.removeEventListener('visibilitychange', restart);
    controller.abort();
  };
}

let resolveFirstPaint;
const firstPaint = new Promise((resolve) => (resolveFirstPaint = resolve));
setTimeout(resolveFirstPaint, 2000);
/// The timer runs after the browser has painted the next frame.
const signalFirstPaint = () => requestAnimationFrame(() => setTimeout(resolveFirstPaint));
/// Returns true once the first query result has been painted, or after two seconds. Secondary
/// queries wait for this so that they do not delay the first paint.
export function useHasPainted() {
  const [hasPainted, setHasPainted] = useState(false);
  useEffect(() => void firstPaint.then(() => setHasPainted(true)), []);
  return hasPainted;
}

/// Returns true if vxs does not vouch for the rows. `limits` is `expired` from useQuery().
export const isUnknown = (limits) => limits.some((row) => row.schema.startsWith('unknown/'));

const emptyResult = {
  rows: [],
  expired: [],
  isComplete: false,
  isStale: false,
  error: null,
  note: null,
  copy: null,
};

/// Runs a query and returns {rows, expired, isComplete, isStale, error, note, copy}.
/// `copy` has the age of another host's history, and `expired`
/// lists the expired or unrecorded ranges that limit the rows. No request is made if `command` is
/// null. The previous rows remain visible during a refresh and when only `limit` changes. Options:
/// isBackground  is refreshed less often, and does not delay the other queries   isImmutable
/// later changes cannot affect the result, so it is not refreshed   keepsRows     the previous rows
/// remain visible, with `isStale` set, when any field changes   maxRows       ends the query after
/// this many rows
export function useQuery(
  command,
  fields = {},
  { isBackground = false, isImmutable = false, keepsRows = false, maxRows = Infinity } = {},
) {
  const url = command === null ? null : apiUrl(command, fields);
  const queryKey = url && (keepsRows ? command : apiUrl(command, { ...fields, limit: '' }));
  const [result, setResult] = useState({ ...emptyResult, queryKey });
  // Unlike useEffect, this sends the request before the browser paints, so the two overlap.
  useLayoutEffect(() => {
    if (command === null) return undefined;
    const controller = new AbortController();
    let isFirst = true;
    async function run() {
      const rows = [];
      const expired = [];
      let note = null;
      let copy = null;
      let error = null;
      let lastUpdate = performance.now();
      try {
        for await (const row of streamRows(command, fields, controller.signal, true)) {
          if (row.schema?.startsWith('copy_note/')) copy = row;
          else if (
            /^(ambiguous_time|expired|missing|unknown|omitted_\w+|\w+_note)\//.test(row.schema)
          )
            expired.push(row);
          else if (row.note === undefined) rows.push(row);
          else note = row.note;
          if (rows.length === maxRows) break;
          // On the first load, show partial results of a slow query every 100 ms.
          if (isFirst && performance.now() - lastUpdate > 100) {
            const partial = { ...emptyResult, queryKey, rows: [...rows] };
            setResult((old) => (old.queryKey === queryKey && old.isComplete ? old : partial));
            lastUpdate = performance.now();
          }
        }
      } catch (caught) {
        if (controller.signal.aborted) return;
        error =
          caught instanceof ApiError
            ? caught
            : new ApiError('Cannot reach the server. Check that vxs web is running.', 0);
        // Keep the old rows; the header reports the outage.
        if (error.status === 0 && !isFirst) return;
      }
      isFirst = false;
      if (!controller.signal.aborted)
        setResult({ queryKey, url, rows, expired, note, copy, error, isComplete: true });
      signalFirstPaint();
    }
    run();
    const { queries } = command.startsWith('pool') ? pool : isBackground ? background : foreground;
    if (!isImmutable) queries.add(run);
    return () => {
      controller.abort();
      queries.delete(run);
    };
  }, [url, isImmutable]);
  if (result.queryKey !== queryKey) return emptyResult;
  return result.url === url ? result : { ...result, isComplete: false, isStale: result.isComplete };
}
