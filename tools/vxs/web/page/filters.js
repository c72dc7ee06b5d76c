// The filters of `vxs log`, which the Log and Transactions views share.
import { html } from './preact.js';
import { navigate, routeUrl, urlWith } from './route.js';
import { Command } from './widgets.js';

const textFields = [
  ['path', 'Path or pattern', '/tool/**'],
  ['vm', 'VMs', 'web1, web2'],
  ['by', 'Authors', 'xl, 812, web1'],
  ['value', 'Value contains', 'xenbr7'],
];
const operations = [
  '',
  'create',
  'write',
  'rm',
  'perms',
  'introduced',
  'shutdown',
  'resumed',
  'uuid-changed',
  'released',
  'refused',
  'watch',
  'unwatch',
];

/// A race has two sides, so some fields are lists, separated by commas.
const parseField = (name, text) =>
  text && ['vm', 'by'].includes(name) ? text.split(',').map((item) => item.trim()) : text;

/// Returns the query parameters for the filters in `names` and the time range.
export const filterOf = (route, names) =>
  Object.fromEntries(
    [...names, 'since', 'until'].map((name) => [name, parseField(name, route.fields[name])]),
  );

export function Filters({ route, names, hidesWatches = false, children }) {
  const filter = filterOf(route, names);
  const { path, ...options } = filter;
  const isFiltered = names.some((name) => filter[name]);
  const submit = (event) => {
    event.preventDefault();
    navigate(
      urlWith({
        change: '',
        ...Object.fromEntries(
          [...new FormData(event.target)].map(([name, text]) => [name, text.trim()]),
        ),
      }),
    );
  };
  return html`
    <form class="filters" key=${JSON.stringify(filter)} onSubmit=${submit}>
      ${textFields
        .filter(([name]) => name in filter)
        .map(
          ([name, label, example]) => html`
            <label key=${name}>
              ${label}
              <input name=${name} defaultValue=${route.fields[name] ?? ''} placeholder=${example}
                spellcheck=${false} autocomplete="off" />
            </label>
          `,
        )}
      ${
        'op' in filter &&
        html`
          <label>
            Operation${' '}
            <select name="op" value=${filter.op ?? ''}
              onChange=${(event) => event.target.form.requestSubmit()}>
              ${operations.map((op) => html`<option value=${op}>${op || 'any'}</option>`)}
            </select>
          </label>
        `
      }
      <button>Apply</button>
      ${isFiltered && html`<a href=${routeUrl(route.view)}>Clear</a>`}
      ${(!isFiltered || hidesWatches) && html`<a href=${urlWith({ path: '/' })}>Show watches</a>`}
      ${children}
      <${Command} name="log" options=${{ graph: !hidesWatches, ...options }} operands=${[path]} />
    </form>
  `;
}
