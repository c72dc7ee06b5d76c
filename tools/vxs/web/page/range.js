// The time range that all views share, and its picker. The range is the `since` and `until` fields
// of the URL. Each is any revision that vxs accepts, or absent for an open end.
import { isSavedHistory } from './client.js';
import { html, useContext } from './preact.js';
import { navigate, urlWith } from './route.js';
import {
  formatDate,
  formatDateTime,
  formatTime,
  parseTime,
  withTimeZone,
  zoneName,
} from './time.js';
import { Menu, StatusContext } from './widgets.js';

const presets = {
  '-5m': 'Last 5 minutes',
  '-15m': 'Last 15 minutes',
  '-1h': 'Last hour',
  '-6h': 'Last 6 hours',
  '-1d': 'Last day',
  '-7d': 'Last 7 days',
};
const unitMs = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/// Converts an age such as -5m or a time to milliseconds since 1970. Returns NaN for any other
/// revision.
function resolve(revision = '', now = Date.now()) {
  const [isAge, count, unit] = /^-?(\d+)([smhd])$/.exec(revision) ?? [];
  if (isAge) return now - count * unitMs[unit];
  const time = withTimeZone(revision);
  return /^\d{4}-\d\d-\d\dT/.test(time) ? Date.parse(time) : NaN;
}

/// Returns the range of `fields` as {from, to} in milliseconds. An open end is infinite.
export const rangeOf = ({ since, until }) => ({
  from: resolve(since) || -Infinity,
  to: resolve(until) || Infinity,
});
/// The inverse of rangeOf(), for a finite range.
export const rangeFields = ({ from, to }) => ({
  since: new Date(from).toISOString(),
  until: new Date(to).toISOString(),
});

function describe({ since = '', until = '' }) {
  if (!until)
    return since
      ? Object.hasOwn(presets, since)
        ? presets[since]
        : `Since ${describeEnd(since)}`
      : 'All time';
  if (!since) return `Until ${describeEnd(until)}`;
  const [from, to] = [resolve(since), resolve(until)];
  return (
    `${describeEnd(since)} – ` +
    `${to && formatDate(from) === formatDate(to) ? formatTime(to, false) : describeEnd(until)}`
  );
}
const describeEnd = (revision) =>
  resolve(revision) ? formatDateTime(resolve(revision), false) : revision.replace(/^\d+$/, '#$&');

export function RangePicker({ route }) {
  const { since, until } = route.fields;
  // A copy of a history may be old, so its presets count back from its last change.
  const end = parseTime(useContext(StatusContext)?.history?.time);
  const presetStart = (age) =>
    isSavedHistory() && end ? new Date(resolve(age, end)).toISOString() : age;
  const inputValue = (revision) =>
    resolve(revision) ? formatDateTime(resolve(revision), false).replace(' ', 'T') : '';
  const submit = (event) => {
    event.preventDefault();
    const values = [...new FormData(event.target)].map(([name, value]) => [
      name,
      value && new Date(value).toISOString(),
    ]);
    navigate(urlWith(Object.fromEntries(values)));
  };
  return html`
    <span class=${`range ${since || until ? 'active' : ''}`}>
      <${Menu} id="range" label=${html`${describe(route.fields)} <small>${zoneName()}</small>`}>
        <nav>
          ${Object.entries(presets).map(
            ([age, name]) => html`
              <a href=${urlWith({ since: presetStart(age), until: '' })}>${name}</a>
            `,
          )}
          <a href=${urlWith({ since: '', until: '' })}>All time</a>
        </nav>
        <form key=${`${since} ${until}`} onSubmit=${submit}>
          <label>
            From${' '}
            <input type="datetime-local" step="1" name="since" defaultValue=${inputValue(since)} />
          </label>
          <label>
            To${' '}
            <input type="datetime-local" step="1" name="until" defaultValue=${inputValue(until)} />
          </label>
          <button>Apply range</button>
        </form>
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
