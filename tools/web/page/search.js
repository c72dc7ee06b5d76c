// One field for whatever somebody looks for: a VM, a path, a command or process, a value.
import { Changes, Said } from './changes.js';
import { useAnswer } from './client.js';
import { keyOf, labelOf } from './lanes.js';
import { html } from './preact.js';
import { to } from './route.js';
import { clock, date } from './time.js';

function Found({ title, question, route }) {
  const { rows, error, isComplete } = useAnswer('log', { ...question, limit: 10 });
  return html`<section>
    <h2>${title} ${rows.length > 0 && html`<a href=${to('log', question)}>Show all</a>`}</h2>
    ${rows.length === 0 && html`<${Said} error=${error?.status === 400 ? null : error} isComplete=${isComplete} nothing="No matches." />`}
    <${Changes} rows=${rows} route=${route} />
  </section>`;
}

/// A part of a name is enough for one of the newest; of all others history is asked for the whole one.
function Vms({ text }) {
  const newest = useAnswer('vms', { limit: 40 });
  const { rows: called, error, isComplete } = useAnswer('vms', { vm: text, limit: 20 });
  const isCalledSo = (life) => labelOf(life).toLowerCase().includes(text.toLowerCase());
  const lives = new Map([...newest.rows.filter(isCalledSo), ...called].map((life) => [keyOf(life), life]));
  const found = [...lives.values()];
  return html`<section>
    <h2>VMs</h2>
    ${found.length === 0 && html`<${Said} error=${error} isComplete=${isComplete && newest.isComplete}
      nothing="No matches. Partial names are matched only against the 40 newest VMs." />`}
    ${found.slice(0, 20).map((life) => html`<a key=${keyOf(life)} data-row class=${`found ${life.healthy ? '' : 'bad'}`}
      href=${to('timeline', { vm: keyOf(life) })}>
      <b>${labelOf(life)}</b>${' '}
      ${date(Date.parse(life.start_time))} ${clock(Date.parse(life.start_time), false)} ${life.state_description} ${life.cause?.message}</a>`)}
  </section>`;
}

export function Search({ route }) {
  const text = route.fields.q ?? '';
  if (text === '') return html`<div class="view search"><p class="said">Search for a VM, path, command, process ID or value.</p></div>`;
  const isPath = text.startsWith('/') || text.includes(':');
  return html`<div class="view search">
    ${isPath && html`<${Found} title="Changes at or below this path" question=${{ path: text }} route=${route} />`}
    ${!text.startsWith('/') && html`<${Vms} text=${text} />`}
    ${!isPath && html`<${Found} title="Changes by this VM or command" question=${{ by: text }} route=${route} />`}
    ${!isPath && text.includes('/') && html`<${Found}
      title="Changes to paths containing these components" question=${{ path: `/**/${text}/**` }} route=${route} />`}
    <${Found} title="Values containing this text" question=${{ value: text }} route=${route} />
  </div>`;
}
