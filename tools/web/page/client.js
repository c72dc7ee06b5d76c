// Asks the server. A question is a command of vxs, and its answer are the lines that `vxs --json` prints:
// vxs-json(5) has their keys.
import { useEffect, useLayoutEffect, useState } from './preact.js';
import { withZone } from './time.js';

/// The address that `vxs web` prints ends in #host=xen1&token=…. That is kept for this tab alone.
/// False: this address does not.
export function takeToken() {
  const said = new URLSearchParams(location.hash.slice(1));
  if (!said.has('token')) return false;
  sessionStorage.setItem('token', said.get('token'));
  sessionStorage.setItem('host', said.get('host') ?? '');
  sessionStorage.setItem('copy', said.get('copy') ?? '');
  history.replaceState(null, '', '#/');
  return true;
}
export const hostName = () => sessionStorage.getItem('host') ?? '';
/// The history is not that of the server's own daemon.
export const isCopy = () => Boolean(sessionStorage.getItem('copy'));

/// Guests choose names and values. Whatever would not be seen, or would turn the text around it, is
/// written as vxs writes it: \n, \x1b, \u202e.
const unseen = /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g;
const escapes = { '\n': '\\n', '\t': '\\t', '\r': '\\r', '\0': '\\0' };
function visible(text) {
  return text.replace(unseen, (c) => {
    const code = c.charCodeAt(0).toString(16);
    return escapes[c] ?? (code.length > 2 ? `\\u${code.padStart(4, '0')}` : `\\x${code.padStart(2, '0')}`);
  });
}
/// Bytes that are no text come as NAME_base64.
function addBytes(row) {
  for (const [key, value] of Object.entries(row)) {
    if (!key.endsWith('_base64')) continue;
    const bytes = atob(value).replace(/[\x80-\xff]/g, (c) => `\\x${c.charCodeAt(0).toString(16)}`);
    row[key.slice(0, -'_base64'.length)] = visible(bytes);
  }
  return row;
}
const parse = (line) =>
  JSON.parse(line, (_, value) => {
    if (typeof value === 'string') return visible(value);
    return value !== null && typeof value === 'object' && !Array.isArray(value) ? addBytes(value) : value;
  });

export class Refused extends Error {
  constructor(text, status) {
    super(text);
    this.status = status;
  }
}

function addressOf(command, fields) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(fields)) {
    for (const each of [value].flat()) {
      if (each === undefined || each === null || each === '' || each === false) continue;
      query.append(name, ['since', 'until', 'moment'].includes(name) ? withZone(each) : each);
    }
  }
  return `/api/${command}?${query}`;
}

/// The rows of an answer, as they come. `signal` ends it. Throws Refused with what vxs says, or what the
/// browser throws if the server is not there.
export async function* ask(command, fields = {}, signal = undefined) {
  const response = await fetch(addressOf(command, fields), {
    headers: { Authorization: `Bearer ${sessionStorage.getItem('token') ?? ''}` },
    signal,
  });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split('\n');
    rest = lines.pop();
    for (const line of lines) {
      if (line === '') continue; // says only that the server is there
      const row = parse(line);
      if (row.error !== undefined) throw new Refused(row.error, response.status);
      yield row;
    }
  }
}

/// What asks again when something changed: a function for each answer that is on the page.
const current = new Set();
let isStale = false;
let isAsking = false;
let timer = 0;
let next = 0;
async function askAgain() {
  timer = 0;
  isAsking = true;
  isStale = false;
  const begin = performance.now();
  await Promise.all([...current].map((run) => run()));
  const end = performance.now();
  // However much happens, answers take a tenth of the server's time at most.
  next = end + Math.max(150, 9 * (end - begin));
  isAsking = false;
  if (isStale) tell();
}
function tell() {
  isStale = true;
  if (timer === 0 && !isAsking) timer = setTimeout(askAgain, Math.max(0, next - performance.now()));
}

/// Follows the history while the page is seen, and calls `show` with 'live', 'lost' or 'refused'.
export function follow(show) {
  let stream = new AbortController();
  async function listen(signal) {
    for (let wait = 1000; !signal.aborted; wait = Math.min(2 * wait, 15_000)) {
      try {
        for await (const row of ask('log', { follow: 1, limit: 1 }, signal)) {
          if (row.note === undefined) show('live');
          wait = 1000;
          tell();
        }
      } catch (error) {
        if (signal.aborted) return;
        show(error.status === 401 ? 'refused' : 'lost');
        if (error.status === 401) return;
      }
      await new Promise((resolve) => setTimeout(resolve, wait));
    }
  }
  const begin = () => {
    stream.abort();
    stream = new AbortController();
    if (!document.hidden) listen(stream.signal);
  };
  document.addEventListener('visibilitychange', begin);
  begin();
}

let notePicture;
const firstPicture = new Promise((resolve) => (notePicture = resolve));
setTimeout(notePicture, 2000);
/// The timer runs after the browser has painted the next frame.
const noteAnswer = () => requestAnimationFrame(() => setTimeout(notePicture));
/// False until the view has drawn its first answer, for two seconds at most. The first picture is there
/// sooner if nothing else is asked meanwhile.
export function useIsDrawn() {
  const [isDrawn, setDrawn] = useState(false);
  useEffect(() => void firstPicture.then(() => setDrawn(true)), []);
  return isDrawn;
}

const nothing = { rows: [], isComplete: false, error: null, note: null };

/// The answer to a question as a component shows it: {rows, isComplete, error, note}. It stays while the same
/// question is asked again, or for more rows. `command` null: nothing is asked. `isFixed`: what comes later
/// changes nothing.
export function useAnswer(command, fields = {}, isFixed = false) {
  const question = command === null ? null : addressOf(command, fields);
  const subject = question && addressOf(command, { ...fields, limit: '' });
  const [answer, setAnswer] = useState({ ...nothing, subject });
  // Not useEffect, so that the server works while the browser draws.
  useLayoutEffect(() => {
    if (command === null) return undefined;
    const stop = new AbortController();
    let isFirst = true;
    async function run() {
      const rows = [];
      let note = null;
      let error = null;
      let shown = performance.now();
      try {
        for await (const row of ask(command, fields, stop.signal)) {
          if (row.note === undefined) rows.push(row);
          else note = row.note;
          // A long answer is shown while it comes, the first time.
          if (isFirst && performance.now() - shown > 100) {
            const part = { ...nothing, subject, rows: [...rows] };
            setAnswer((old) => (old.subject === subject && old.isComplete ? old : part));
            shown = performance.now();
          }
        }
      } catch (caught) {
        if (stop.signal.aborted) return;
        error = caught instanceof Refused ? caught : new Refused('Cannot reach the server. Check that vxs web is running.', 0);
        if (error.status === 0 && !isFirst) return; // what is shown was true, and the frame says the rest
      }
      isFirst = false;
      if (!stop.signal.aborted) setAnswer({ subject, question, rows, note, error, isComplete: true });
      noteAnswer();
    }
    run();
    if (!isFixed) current.add(run);
    return () => {
      stop.abort();
      current.delete(run);
    };
  }, [question, isFixed]);
  if (answer.subject !== subject) return nothing;
  return answer.question === question ? answer : { ...answer, isComplete: false };
}
