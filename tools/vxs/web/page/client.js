// Runs the queries of the views, and keeps their results up to date.
import { apiUrl, runCommand } from './api.js';
import {
  createContext,
  useContext,
  useEffect,
  useLayoutEffect,
  useMemo,
  useState,
} from './preact.js';
import { isSavedHistory } from './session.js';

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
export const scheduleRefresh = () =>
  [foreground, background, pool].forEach((group) => group.schedule());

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

/// The queries whose last run did not reach the server.
const interrupted = new Set();
const retryDelayMs = 2000;

/// Refreshes the queries whenever the history changes, as long as the page is visible. Calls
/// `onStatus` with 'live', 'disconnected', 'unavailable' or 'unauthorised', and `onPulse` with the
/// state of the daemon; see web/daemon_probe.hh. Returns a function that stops it.
export function followHistory(onStatus, onPulse) {
  let controller = new AbortController();
  async function listen(signal) {
    while (!signal.aborted) {
      let delayMs = retryDelayMs;
      try {
        const fields = { path: '/', follow: 1, graph: 1, limit: 1 };
        for await (const { limit, pulse } of runCommand('log', fields, signal, true)) {
          if (!limit) onStatus('live');
          if (pulse === undefined) scheduleRefresh();
          else onPulse(pulse);
          for (const run of [...interrupted]) run();
        }
      } catch ({ kind }) {
        if (signal.aborted) return;
        if (kind === 'unauthorised') return onStatus(kind);
        onStatus(kind === 'unreachable' ? 'disconnected' : 'unavailable');
        if (kind !== 'unreachable') delayMs *= 3;
      }
      await new Promise((resolve) => setTimeout(resolve, delayMs));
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

/// A function that adds an entry to the enclosing `Answers`, and returns the one that removes it.
export const AnswersContext = createContext(null);

const emptyResult = { rows: [], limits: [], copy: null, error: null, isComplete: false };

/// Runs a query, unless `command` is null. The enclosing `Answers` shows its limits. Returns:
///   rows        the objects of the result, so far
///   limits      see api.js
///   copy        the age of another host's history, or null
///   error       an ApiError, or null
///   isComplete  the command has ended
///   isStale     the rows are a complete result for earlier fields
/// The previous rows remain during a refresh, and when only `limit` changes. Options:
///   isBackground  it is refreshed less often, and does not delay the other queries
///   isImmutable   later changes cannot affect the result, so it is not refreshed
///   isLookup      the rows only supply links or suggestions, so their limits are not shown
///   keepsRows     the previous rows remain, and look stale, when any field changes
///   maxRows       ends the query after this many rows
///   mayBeInvalid  the fields are a guess, so the error for an invalid one is not shown
export function useQuery(command, fields = {}, options = {}) {
  const { isBackground, isImmutable, isLookup, keepsRows, maxRows, mayBeInvalid } = options;
  const url = command === null ? null : apiUrl(command, fields);
  const subject = url && apiUrl(command, { ...fields, limit: '' });
  const queryKey = url && (keepsRows ? command : subject);
  const [result, setResult] = useState({ ...emptyResult, queryKey });
  // Unlike useEffect, this sends the request before the browser paints, so the two overlap.
  useLayoutEffect(() => {
    if (command === null) return undefined;
    const controller = new AbortController();
    const { signal } = controller;
    let isFirst = true;
    let latestRun = 0;
    async function run() {
      interrupted.delete(run);
      const thisRun = ++latestRun;
      const next = { ...emptyResult, queryKey, subject, url, rows: [], limits: [] };
      let lastUpdate = performance.now();
      try {
        for await (const { row, limit, copy } of runCommand(command, fields, signal)) {
          if (row) next.rows.push(row);
          if (limit) next.limits.push(limit);
          next.copy = copy ?? next.copy;
          if (next.rows.length === maxRows) break;
          // On the first load, show partial results of a slow query every 100 ms.
          if (isFirst && performance.now() - lastUpdate > 100) {
            const partial = { ...next, rows: [...next.rows] };
            setResult((old) => (old.queryKey === queryKey && old.isComplete ? old : partial));
            lastUpdate = performance.now();
          }
        }
      } catch (error) {
        if (signal.aborted) return;
        if (error.kind === 'unreachable') {
          interrupted.add(run);
          if (!isFirst) return; // Keep the old rows; the overview reports the outage.
          next.rows = [];
        }
        next.error = error;
      }
      isFirst = false;
      if (!signal.aborted && thisRun === latestRun) setResult({ ...next, isComplete: true });
      signalFirstPaint();
    }
    run();
    const { queries } = command.startsWith('pool') ? pool : isBackground ? background : foreground;
    if (!isImmutable) queries.add(run);
    return () => {
      controller.abort();
      queries.delete(run);
      interrupted.delete(run);
    };
  }, [url, isImmutable]);
  const current = useMemo(() => {
    if (result.queryKey !== queryKey) return emptyResult;
    return result.url === url
      ? result
      : { ...result, isComplete: false, isStale: result.isComplete };
  }, [result, url]);
  const addEntry = useContext(AnswersContext);
  useLayoutEffect(() => {
    if (command === null || isLookup) return undefined;
    const { limits, error, isComplete, isStale } = current;
    return addEntry({
      limits,
      error: mayBeInvalid && error?.kind === 'invalid' ? null : error,
      isLoading: !isComplete,
      isReplaced: isStale && current.subject !== subject,
    });
  }, [current, url]);
  return current;
}

/// Returns true if vxs does not vouch for the result of useQuery().
export const isUnknown = ({ limits, error }) =>
  error?.kind === 'unknown' || limits.some((limit) => limit.isUnknown);
