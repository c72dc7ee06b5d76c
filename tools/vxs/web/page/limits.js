// Shows what the answers on the page lack: their limits, their errors, and that they are outdated.
// Each query reports here by itself, so no view can omit them.
import { AnswersContext, isUnknown } from './client.js';
import { html, useCallback, useContext, useLayoutEffect, useState } from './preact.js';
import { capitalise, classes } from './widgets.js';

const maxExpandedNotes = 3;

const Limit = ({ message, hint, isWarning }) => html`
  <p class=${classes('note limit', isWarning && 'warning')}>
    ${isWarning && '▲ '}${capitalise(message)}.
    ${hint && html` <span class="advice">${capitalise(hint)}.</span>`}
  </p>
`;

/// Shows each limit once, warnings first.
export function Limits({ limits }) {
  const byMessage = new Map();
  for (const limit of limits)
    if (!byMessage.get(limit.message)?.isWarning) byMessage.set(limit.message, limit);
  const sorted = [...byMessage.values()].sort((a, b) => b.isWarning - a.isWarning);
  const count = Math.max(maxExpandedNotes, sorted.filter((limit) => limit.isWarning).length);
  const list = (items) => items.map((limit) => html`<${Limit} ...${limit} />`);
  return html`
    ${list(sorted.slice(0, count))}
    ${
      sorted.length > count &&
      html`
        <details class="note">
          <summary>More notes (${sorted.length - count})</summary>
          ${list(sorted.slice(count))}
        </details>
      `
    }
  `;
}

/// The main part of the page, below the limits of all queries in it. An error appears there too,
/// unless a Placeholder shows it, or it only means that a list is empty.
export function Answers({ kind, children }) {
  const [entries] = useState(() => new Set());
  const [, update] = useState();
  const addEntry = useCallback((entry) => {
    entries.add(entry);
    update({});
    return () => {
      entries.delete(entry);
      update({});
    };
  }, []);
  const all = [...entries];
  const shown = new Set(all.map((entry) => entry.shownError));
  const errors = all
    .map((entry) => entry.error)
    .filter((error) => error && !['absent', 'unreachable'].includes(error.kind))
    .filter((error) => !shown.has(error.message))
    .map((error) => {
      const [message, hint] = error.message.split('\nhint: ');
      return { message, hint, isWarning: true };
    });
  const limits = all.flatMap((entry) => entry.limits ?? []);
  const hasLimits = errors.length + limits.length > 0;
  return html`
    <section id="limits" aria-label="Limits of the answers" aria-live="polite"
      tabindex=${hasLimits ? 0 : null}>
      <${Limits} limits=${[...errors, ...limits]} />
    </section>
    <main class=${classes(kind, all.some((entry) => entry.isReplaced) && 'stale')}
      aria-busy=${all.some((entry) => entry.isLoading)}>
      <${AnswersContext.Provider} value=${addEntry}>${children}<//>
    </main>
  `;
}

/// Shown instead of an empty result of useQuery(): its error, a loading message or `emptyText`.
export function Placeholder({ query = { limits: [] }, emptyText }) {
  const { error, isComplete } = query;
  const addEntry = useContext(AnswersContext);
  useLayoutEffect(() => (error ? addEntry({ shownError: error.message }) : undefined), [error]);
  const reason = capitalise(error?.message ?? '');
  if (error && !['absent', 'unknown'].includes(error.kind))
    return html`<p class="placeholder error">${reason}</p>`;
  if (!isComplete) return html`<p class="placeholder">Loading…</p>`;
  // vxs explains why it found nothing, for example because the history has expired.
  const text = isUnknown(query) ? 'The answer is unknown.' : (emptyText ?? reason);
  return html`
    <p class=${classes('placeholder', isUnknown(query) && 'unknown')}>
      ${text}${text !== reason && reason && html`<small>${reason}</small>`}
    </p>
  `;
}
