// Small components that several views share.
import { timeZone } from './api.js';
import { escapeInvisible, escapeNonAscii } from './escape.js';
import { usePanelFocus } from './keyboard.js';
import { createContext, html, useContext, useEffect, useRef, useState } from './preact.js';
import { explainPermissions, explainValue, isErrorValue } from './xen.js';

/// The latest object from `vxs status`, or null until it has been loaded.
export const StatusContext = createContext(null);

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
  const element = usePanelFocus();
  return html`
    <aside class=${kind} aria-label=${title} tabindex="-1" ref=${element}>
      <header>
        <h2>${title}</h2>
        ${tools}
        <a class="close" href=${close} title="Close (Esc)" aria-label="Close">✕</a>
      </header>
      ${children}
    </aside>
  `;
}

/// Extends a list of which only the first `shown` items are rendered.
export const MoreButton = ({ shown, total, step, setCount }) =>
  total > shown &&
  html`
    <button class="more" onClick=${() => setCount(shown + step)}>
      Show more (${(total - shown).toLocaleString('en')} not shown)
    </button>
  `;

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

/// Marks the spaces that are easy to miss: those at either end, and several in a row.
const markSpaces = (text) =>
  text
    .split(/(^ +| +$| {2,})/)
    .map((part, i) => (i % 2 ? html`<span class="spaces">${part}</span>` : part));

/// An accent may be a character of its own, and a letter of another script may look like ASCII.
function mayLookEqual(value, other) {
  const [a, b] = [value, other].map((text) => [...text.normalize('NFKC')]);
  const isAscii = (character) => character < '\x80';
  return a.length === b.length && a.every((c, i) => c === b[i] || isAscii(c) !== isAscii(b[i]));
}

/// A node's value, followed by its meaning if it is a code: 4 (Connected). `other` is a value that
/// is shown beside it, from which it must look different.
export function Value({ path, value, other }) {
  if (value === '') return html`<i class="muted">${other === 'empty' ? '""' : 'empty'}</i>`;
  const meaning = explainValue(path, value);
  const escaped = escapeNonAscii(value);
  const isConfusable = other && mayLookEqual(value, other);
  return html`
    <q class=${classes(isErrorValue(path, value) && 'error')}
      title=${escaped === value ? null : escaped}>
      ${markSpaces(isConfusable ? escaped : value)}
      ${meaning && html` <span class="meaning">(${meaning})</span>`}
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
/// TZ makes the host read and print times as the page does. `prefix` replaces the program and
/// options that select the displayed history.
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
  const zone = timeZone() && `TZ=${shellQuote(timeZone())}`;
  const text = [zone, start, ...words].filter(Boolean).join(' ');
  return html`
    <span class="command">
      <code title=${text}>
        ${zone && html`<span class="prefix zone">${zone}</span>${' '}`}
        <span class="prefix">${start}</span> ${words.join(' ')}
      </code>
      <button type="button" aria-label="Copy as vxs command" title="Copy as vxs command"
        onClick=${() => navigator.clipboard.writeText(text).then(() => setCopiedText(text))}>
        ${copiedText === text ? 'Copied' : 'Copy'}
      </button>
    </span>
  `;
}
