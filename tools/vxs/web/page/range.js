// The time range that all views share, and its picker. The range is the `since` and `until` fields
// of the URL. Each is any revision that vxs accepts, or absent for an open end.
import { runCommand } from './api.js';
import { html, useState } from './preact.js';
import { navigate, urlWith } from './route.js';
import {
  formatDate,
  formatDateTime,
  formatTime,
  formatTimestamp,
  parseTimestamp,
  zoneName,
} from './time.js';
import { capitalise, Menu } from './widgets.js';

const presets = {
  '-5m': 'Last 5 minutes',
  '-15m': 'Last 15 minutes',
  '-1h': 'Last hour',
  '-6h': 'Last 6 hours',
  '-1d': 'Last day',
  '-7d': 'Last 7 days',
};

/// Returns the fields of the URL for {from, to} in milliseconds.
export const rangeFields = ({ from, to }) => ({
  since: formatTimestamp(from),
  until: formatTimestamp(to),
});

/// A revision from a chart or a link is shown in the page's time zone, and any other as typed.
const displayText = (revision = '', hasMilliseconds = true) =>
  formatDateTime(parseTimestamp(revision), hasMilliseconds) || revision;
export const describeRevision = (revision) => displayText(revision, false).replace(/^\d+$/, '#$&');

function describe({ since, until }) {
  if (!since) return until ? `Until ${describeRevision(until)}` : 'All time';
  if (!until)
    return Object.hasOwn(presets, since) ? presets[since] : `Since ${describeRevision(since)}`;
  const [from, to] = [since, until].map(parseTimestamp);
  const isOneDay = to && formatDate(from) === formatDate(to);
  const end = isOneDay ? formatTime(to, false) : describeRevision(until);
  return `${describeRevision(since)} – ${end}`;
}

/// Returns the reason why vxs rejects a range, or ''.
async function findRangeError(range) {
  try {
    for await (const { row } of runCommand('vms', { ...range, period: 1, limit: 1 }))
      if (row) break;
  } catch (error) {
    if (error.kind === 'invalid') return error.message;
  }
  return '';
}

function RangeForm({ fields }) {
  const [error, setError] = useState('');
  async function submit(event) {
    event.preventDefault();
    // An end that was not edited keeps its precision.
    const range = Object.fromEntries(
      [...new FormData(event.target)].map(([name, text]) => [
        name,
        text === displayText(fields[name]) ? fields[name] : text.trim(),
      ]),
    );
    const reason = await findRangeError(range);
    setError(reason);
    if (reason) return;
    event.target.closest('.menu').open = false;
    navigate(urlWith(range));
  }
  return html`
    <form onSubmit=${submit}>
      ${Object.entries({ since: 'From', until: 'To' }).map(
        ([name, label]) => html`
          <label>
            ${label}
            <input name=${name} defaultValue=${displayText(fields[name])} spellcheck=${false}
              autocomplete="off" autocapitalize="off" />
          </label>
        `,
      )}
      <small>A time (07:24, 2026-11-22 07:24:05), an age (2h) or a sequence number</small>
      ${error && html`<p class="error" role="alert">${capitalise(error)}</p>`}
      <button>Apply range</button>
    </form>
  `;
}

export function RangePicker({ route }) {
  const { since, until } = route.fields;
  return html`
    <span class=${`range ${since || until ? 'active' : ''}`}>
      <${Menu} id="range" label=${html`${describe(route.fields)} <small>${zoneName()}</small>`}>
        <nav>
          ${Object.entries(presets).map(
            ([age, name]) => html`<a href=${urlWith({ since: age, until: '' })}>${name}</a>`,
          )}
          <a href=${urlWith({ since: '', until: '' })}>All time</a>
        </nav>
        <${RangeForm} key=${`${since} ${until}`} fields=${route.fields} />
      <//>
      ${
        (since || until) &&
        html`
          <a class="clear" href=${urlWith({ since: '', until: '' })} title="Show all time"
            aria-label="Clear the time range">
            ✕
          </a>
        `
      }
    </span>
  `;
}
