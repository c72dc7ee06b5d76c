// The Log view: a list of changes with the filters of `vxs log`.
import { ChangeList, Placeholder } from './changes.js';
import { useQuery } from './client.js';
import { html, useState } from './preact.js';
import { navigate } from './route.js';

const filterFields = [
  ['path', 'Path or pattern', '/tool/**'],
  ['vm', 'VM', 'web1'],
  ['by', 'Author', 'xl, 812 or web1'],
  ['value', 'Value contains', 'xenbr7'],
  ['since', 'Since', '22:35, -5m'],
  ['until', 'Until', '22:40, now'],
];
const operations = ['', 'create', 'write', 'rm', 'perms', 'introduced', 'shutdown', 'resumed', 'uuid-changed', 'released'];

function Filters({ fields }) {
  const submit = (event) => {
    event.preventDefault();
    const values = Object.fromEntries(new FormData(event.target));
    navigate('log', Object.fromEntries(Object.entries(values).map(([name, text]) => [name, text.trim()])));
  };
  return html`<form class="filters" onSubmit=${submit}>
    ${filterFields.map(([name, label, example]) => html`<label key=${name}>${label}
      <input name=${name} defaultValue=${fields[name] ?? ''} placeholder=${example} spellcheck=${false} autocomplete="off" /></label>`)}
    <label>Operation <select name="op" value=${fields.op ?? ''} onChange=${(event) => event.target.form.requestSubmit()}>
      ${operations.map((op) => html`<option value=${op}>${op || 'any'}</option>`)}
    </select></label>
    <button>Apply</button>
    ${Object.keys(fields).some((name) => name !== 'change') && html`<a href="#/log">Clear</a>`}
  </form>`;
}

export function Log({ route }) {
  const [limit, setLimit] = useState(200);
  const { change, ...fields } = route.fields;
  const { rows, error, isComplete } = useQuery('log', { ...fields, limit });
  return html`<div class="view log">
    <${Filters} key=${JSON.stringify(fields)} fields=${fields} />
    ${rows.length === 0 && html`<${Placeholder} error=${error} isComplete=${isComplete} emptyText="No changes match these filters." />`}
    <${ChangeList} rows=${rows} route=${route} />
    ${isComplete && rows.length === limit && html`<button class="more" onClick=${() => setLimit(3 * limit)}>Load older changes</button>`}
  </div>`;
}
