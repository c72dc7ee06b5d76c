// The panel of one VM: why it failed, each step of its devices, and what happened last.
import { Changes, Panel, Said } from './changes.js';
import { useAnswer } from './client.js';
import { keyOf, labelOf } from './lanes.js';
import { html, useState } from './preact.js';
import { to } from './route.js';
import { clock, date, duration } from './time.js';

const words = {
  connected: 'connected',
  failed: 'failed',
  removed: 'removed',
  'not-needed': 'not connected (optional: the guest can start without it)',
  'did-not-get-that-far': 'not reached',
};

function Cause({ cause }) {
  return html`<p class="cause">
    ${cause.text}${cause.may_still_come && ' (still waiting: the timeout has not expired)'}
  </p>`;
}

function Device({ device, cause, isOpen, route }) {
  const { name } = device;
  const isCause = cause?.device === name;
  const after = device.connected_after_us;
  const isSlow = (step) =>
    step.usual_us !== null && step.took_us > 3 * step.usual_us && step.took_us > step.usual_us + 500_000;
  return html`<details class="device" open=${isOpen || isCause}>
    <summary>
      <b>${name}</b> <span class=${device.outcome}>${words[device.outcome]}</span>
      ${device.outcome === 'connected' && after !== null && ` after ${duration(after / 1000)}`}
    </summary>
    ${isCause && html`<${Cause} cause=${cause} />`}
    <ol class="steps">
      ${device.steps.map((step, i) => html`<li class=${isSlow(step) ? 'slow' : ''}>
        <time>${clock(Date.parse(step.time))}</time>
        <span class="took">${i > 0 && `+${duration(step.took_us / 1000)}`}</span>
        <a href=${to(route.view, { ...route.fields, change: step.seq })}>${step.what}</a>
        <small>${step.who}${isSlow(step) && `, slow: the median on this host is ${duration(step.usual_us / 1000)}`}</small>
      </li>`)}
    </ol>
  </details>`;
}

/// How its start differs from the one of a VM that had no trouble.
function Difference({ good, bad }) {
  const { rows, error, isComplete } = useAnswer('diff', { starts: 1, from: good, to: bad }, true);
  if (rows.length === 0) return html`<${Said} error=${error} isComplete=${isComplete} nothing="No differences." />`;
  return html`<ul class="nodes">
    ${rows.map((row) => html`<li>${row.path}
      <div>
        ${row.old_value !== undefined && html`<del><q>${row.old_value}</q></del>`}
        ${row.new_value !== undefined && html`<ins><q>${row.new_value}</q></ins>`}
      </div></li>`)}
  </ul>`;
}

/// Asked for only when somebody opens it.
function Comparison({ good, bad }) {
  const [isOpen, setOpen] = useState(false);
  return html`<details onToggle=${(event) => setOpen(event.target.open)}>
    <summary>Compare with the successful start of ${good.label}</summary>
    ${isOpen && html`<${Difference} good=${good.key} bad=${bad} />`}
  </details>`;
}

/// One that started well, to compare `life` with: at about the same time, and if possible with the same kinds
/// of devices.
function goodOne(lives, life) {
  const classes = (each) => each.devices.map((device) => device.class).sort().join();
  const distance = (each) =>
    Math.abs(Date.parse(each.from) - Date.parse(life.from)) + (classes(each) === classes(life) ? 0 : 1e15);
  const good = lives.filter((each) => each.connected && each.devices.length > 0);
  const best = good.sort((a, b) => distance(a) - distance(b))[0];
  return best && { key: keyOf(best), label: labelOf(best) };
}

/// `vm`: as keyOf() names it. `lives`: those to compare it with. `left`: paths that outlived it.
export function Life({ vm, device, route, close, lives, left }) {
  const { rows, error, isComplete } = useAnswer('why', { vm });
  const [life] = rows;
  // What a toolstack removes after a crash is of no interest.
  const crash = life?.shutdown === 'crash' ? life.shutdown_time : '';
  const last = useAnswer(life ? 'log' : null, { vm, until: crash, limit: 15 });
  if (!life) return html`<${Panel} title=${vm} close=${close}>
    <${Said} error=${error} isComplete=${isComplete} nothing="This VM is not in the history." />
  <//>`;
  const from = Date.parse(life.from);
  const end = Date.parse(life.to ?? life.known_until);
  const { cause } = life;
  const good = cause && goodOne(lives, life);
  return html`<${Panel} title=${labelOf(life)} close=${close}>
    <p>
      Started ${date(from)} ${clock(from)}, ${life.to ? `ran for ${duration(end - from)}` : `running for ${duration(end - from)}`}
      ${life.shutdown && html`<br />${life.shutdown === 'crash' ? 'Crashed' : `Shut down (${life.shutdown})`} at ${clock(Date.parse(life.shutdown_time))}`}
    </p>
    ${cause && !cause.device && html`<${Cause} cause=${cause} />`}
    ${life.devices.map((each) => html`<${Device}
      device=${each} cause=${cause} route=${route} isOpen=${device === each.name} />`)}
    ${life.devices.length === 0 && html`<p class="said">This VM has no devices.</p>`}
    ${good && html`<${Comparison} good=${good} bad=${vm} />`}
    ${left?.length > 0 && html`<details open>
      <summary>Orphaned nodes (${left.length})</summary>
      <ul class="nodes">${left.slice(0, 100).map((path) => html`<li>
        <a href=${to('tree', { path })}>${path}</a></li>`)}</ul>
    </details>`}
    <h3>${crash ? 'Changes up to the crash' : 'Recent changes'}</h3>
    <${Changes} rows=${last.rows} route=${route} />
    <p class="links">
      <a href=${to('log', { vm })}>All changes</a>
      <a href=${to('tree', { path: `/local/domain/${life.domid}`, at: life.to && new Date(end - 1).toISOString() })}>Browse nodes</a>
    </p>
  <//>`;
}
