// Small components that several views share.
import { escapeInvisible } from './client.js';
import { createContext, html, useContext, useEffect, useRef, useState } from './preact.js';
import { formatDateTime, parseTime } from './time.js';
import { explainPermissions, explainValue, isErrorValue } from './xen.js';

/// The latest object from `vxs status`, or null until it has been loaded.
export const StatusContext = createContext(null);
/// The note on the history as a whole, which vxs repeats at the start of every message.
export const NoteContext = createContext(null);

/// Returns the note or error of a query, without the part that the top of the page shows.
export function useMessage({ error, note }) {
  const general = useContext(NoteContext) ?? '';
  return (error?.message ?? note ?? '').replace(general, '').replace(/^\\n/, '');
}

export const formatCount = (count, noun, plural = `${noun}s`) =>
  `${count.toLocaleString('en')} ${count === 1 ? noun : plural}`;
export const capitalise = (text) => text.replace(/^./, (c) => c.toUpperCase());
/// Sorts numbers within paths by value.
export const collator = new Intl.Collator('en', { numeric: true });
/// Joins the class names that are not false, null or undefined.
export const classes = (...names) => names.filter(Boolean).join(' ');

/// A problem from `vxs status` or `vxs pool status`.
export const Problem = ({ severity, message, advice }) => html`
  <p class=${`note ${severity}`} role=${severity === 'critical' ? 'alert' : 'status'}>
    <b>${message}</b>${' '}
    ${advice}
  </p>
`;

/// A panel next to the main view. On narrow screens it covers the view.
export function Panel({ title, close, kind, tools, children }) {
  return html`
    <aside class=${kind} aria-label=${title}>
      <header>
        <h2>${title}</h2>
        ${tools}
        <a class="close" href=${close} title="Close (Esc)" aria-label="Close">✕</a>
      </header>
      ${children}
    </aside>
  `;
}

/// Shown instead of an empty result: the error, a loading message or `emptyText`.
export function Placeholder({ error, isComplete, emptyText }) {
  const reason = useMessage({ error });
  if (error && error.status !== 404) return html`<p class="placeholder error">${reason}</p>`;
  if (!isComplete && !error) return html`<p class="placeholder">Loading…</p>`;
  // vxs explains why it found nothing, for example because the history has expired.
  const isNew = reason !== '' && reason.toLowerCase() !== emptyText?.toLowerCase();
  return html`<p class="placeholder">${emptyText}${isNew && html`<small>${reason}</small>`}</p>`;
}

/// Reports the expired or unrecorded history that limits a result. `ranges` is `expired` from
/// useQuery().
export function Expired({ ranges }) {
  const format = (time) => formatDateTime(parseTime(time), false);
  const describe = (range) => {
    const { start_time: start, end_time: end, message, reason, is_gap: isGap } = range;
    if (message) return `Note: ${message}`;
    const period = start ? `from ${format(start)} to ${format(end)}` : `older than ${format(end)}`;
    if (isGap) return `Changes ${period} may be missing (${reason}).`;
    const loss = range.schema.startsWith('expired/') ? 'has expired' : 'is missing';
    return `History ${period} ${loss} (${reason}).`;
  };
  return [...new Set(ranges.map(describe))].map(
    (text) => html`<p class="note expired">${text}</p>`,
  );
}

/// A button that opens a drop-down. Navigation, Esc and a click elsewhere close it.
export function Menu({ id, label, children }) {
  const element = useRef();
  useEffect(() => {
    const close = (event) => {
      if (
        event.type === 'hashchange' ||
        event.target.closest('.menu a') ||
        !element.current.contains(event.target)
      )
        element.current.open = false;
    };
    for (const type of ['click', 'hashchange']) addEventListener(type, close);
    return () => ['click', 'hashchange'].forEach((type) => removeEventListener(type, close));
  }, []);
  return html`
    <details id=${id} class="menu" ref=${element}>
      <summary>${label}</summary>
      <div>${children}</div>
    </details>
  `;
}

/// A node's value, followed by its meaning if it is a code: 4 (Connected).
export function Value({ path, value }) {
  if (value === '') return html`<i class="muted">empty</i>`;
  const meaning = explainValue(path, value);
  return html`
    <q class=${classes(isErrorValue(path, value) && 'error')}>
      ${value}${meaning && html` <span class="meaning">(${meaning})</span>`}
    </q>
  `;
}

export const Permissions = ({ text }) => html`
  <span title=${text}>${explainPermissions(text)}</span>
`;

/// Arguments come from guests and from the URL, and the user pastes them into a root shell.
const shellQuote = (text) =>
  /^\w[\w@%+=:,./-]*$|^[-/][\w@%+=:,./-]*$/.test(text)
    ? text
    : `'${text.replaceAll("'", "'\\''")}'`;

/// Shows the vxs command that prints the same data, with a button that copies it. Options with an
/// empty value and empty operands are omitted, and an array repeats an option.
/// `prefix` replaces the program and options that select the displayed history.
export function Command({ name, options = {}, operands = [], prefix }) {
  const status = useContext(StatusContext);
  const [copiedText, setCopiedText] = useState('');
  const start = prefix ?? status?.command_prefix;
  if (!start) return null;
  const present = operands.filter((operand) => (operand ?? '') !== '').map(String);
  const words = [
    name,
    ...Object.entries(options)
      .flatMap(([key, values]) => [values].flat().map((value) => [key, value]))
      .filter(([, value]) => value)
      .map(([key, value]) => (value === true ? `--${key}` : `--${key}=${value}`)),
    ...(present.some((operand) => operand.startsWith('-')) ? ['--'] : []),
    ...present,
  ].map((word) => shellQuote(escapeInvisible(word)));
  const text = [start, ...words].join(' ');
  return html`
    <span class="command">
      <code title=${text}><span class="prefix">${start}</span> ${words.join(' ')}</code>
      <button type="button" aria-label="Copy as vxs command" title="Copy as vxs command"
        onClick=${() => navigator.clipboard.writeText(text).then(() => setCopiedText(text))}>
        ${copiedText === text ? 'Copied' : 'Copy'}
      </button>
    </span>
  `;
}
