// The side panel for one VM: the cause of a failure, the handshake of each device, and recent
// changes.
import { ChangeList, Panel, Placeholder } from './changes.js';
import { useQuery } from './client.js';
import { instanceKey, vmLabel } from './lanes.js';
import { html, useState } from './preact.js';
import { routeUrl } from './route.js';
import { formatDate, formatDuration, formatTime } from './time.js';

const outcomeLabels = {
  connected: 'connected',
  failed: 'failed',
  removed: 'removed',
  not_needed: 'not connected (optional: the guest can start without it)',
  not_reached: 'not reached',
};

function Cause({ cause }) {
  return html`<p class="cause">
    ${cause.message}${cause.pending && ' (still waiting: the timeout has not expired)'}
  </p>`;
}

function Device({ device, cause, isOpen, route }) {
  const { name } = device;
  const isCause = cause?.device === name;
  const connectDuration = device.connect_duration_us;
  const isSlow = (step) =>
    step.median_us !== null && step.duration_us > 3 * step.median_us && step.duration_us > step.median_us + 500_000;
  return html`<details class="device" open=${isOpen || isCause}>
    <summary>
      <b>${name}</b> <span class=${device.outcome}>${outcomeLabels[device.outcome]}</span>
      ${device.outcome === 'connected' && connectDuration !== null && ` after ${formatDuration(connectDuration / 1000)}`}
    </summary>
    ${isCause && html`<${Cause} cause=${cause} />`}
    <ol class="steps">
      ${device.steps.map((step, i) => html`<li class=${isSlow(step) ? 'slow' : ''}>
        <time>${formatTime(Date.parse(step.time))}</time>
        <span class="delta">${i > 0 && `+${formatDuration(step.duration_us / 1000)}`}</span>
        <a href=${routeUrl(route.view, { ...route.fields, change: step.seq })}>${step.description}</a>
        <small>${step.author}${isSlow(step) && `, slow: the median on this host is ${formatDuration(step.median_us / 1000)}`}</small>
      </li>`)}
    </ol>
  </details>`;
}

/// Shows how a failed start differs from a successful one.
function StartDiff({ baseline, vm }) {
  const { rows, error, isComplete } = useQuery('diff', { starts: 1, from: baseline, to: vm }, true);
  if (rows.length === 0) return html`<${Placeholder} error=${error} isComplete=${isComplete} emptyText="No differences." />`;
  return html`<ul class="nodes">
    ${rows.map((row) => html`<li>${row.path}
      <div>
        ${row.old_value !== null && html`<del><q>${row.old_value}</q></del>`}
        ${row.new_value !== null && html`<ins><q>${row.new_value}</q></ins>`}
      </div></li>`)}
  </ul>`;
}

/// A collapsible comparison. The query runs only when the user expands it.
function Comparison({ baseline, vm }) {
  const [isOpen, setOpen] = useState(false);
  return html`<details onToggle=${(event) => setOpen(event.target.open)}>
    <summary>Compare with the successful start of ${baseline.label}</summary>
    ${isOpen && html`<${StartDiff} baseline=${baseline.key} vm=${vm} />`}
  </details>`;
}

/// Finds a successfully started VM to compare with `instance`. Prefers VMs with the same device
/// classes, and then the closest start time.
function findHealthyPeer(instances, instance) {
  const classes = (item) => item.devices.map((device) => device.class).sort().join();
  const distance = (item) =>
    Math.abs(Date.parse(item.start_time) - Date.parse(instance.start_time)) + (classes(item) === classes(instance) ? 0 : 1e15);
  const candidates = instances.filter((item) => item.healthy && item.devices.length > 0);
  const best = candidates.sort((a, b) => distance(a) - distance(b))[0];
  return best && { key: instanceKey(best), label: vmLabel(best) };
}

/// `vm` is a VM argument such as the result of instanceKey(). `instances` are the candidates for
/// comparison. `orphanedPaths` lists the nodes that the VM left behind.
export function VmPanel({ vm, device, route, close, instances, orphanedPaths }) {
  const { rows, error, isComplete } = useQuery('why', { vm });
  const [instance] = rows;
  // Hide the toolstack's clean-up after a crash.
  const crash = instance?.shutdown_reason === 'crash' ? instance.shutdown_time : '';
  const last = useQuery(instance ? 'log' : null, { vm, until: crash, limit: 15 });
  if (!instance) return html`<${Panel} title=${vm} close=${close}>
    <${Placeholder} error=${error} isComplete=${isComplete} emptyText="This VM is not in the history." />
  <//>`;
  const from = Date.parse(instance.start_time);
  const end = Date.parse(instance.end_time ?? instance.as_of_time);
  const { cause } = instance;
  const baseline = cause && findHealthyPeer(instances, instance);
  return html`<${Panel} title=${vmLabel(instance)} close=${close}>
    <p>
      Started ${formatDate(from)} ${formatTime(from)}, ${instance.end_time ? `ran for ${formatDuration(end - from)}` : `running for ${formatDuration(end - from)}`}
      ${instance.shutdown_reason && html`<br />${instance.shutdown_reason === 'crash' ? 'Crashed' : `Shut down (${instance.shutdown_reason})`} at ${formatTime(Date.parse(instance.shutdown_time))}`}
    </p>
    ${cause && !cause.device && html`<${Cause} cause=${cause} />`}
    ${instance.devices.map((item) => html`<${Device}
      device=${item} cause=${cause} route=${route} isOpen=${device === item.name} />`)}
    ${instance.devices.length === 0 && html`<p class="placeholder">This VM has no devices.</p>`}
    ${baseline && html`<${Comparison} baseline=${baseline} vm=${vm} />`}
    ${orphanedPaths?.length > 0 && html`<details open>
      <summary>Orphaned nodes (${orphanedPaths.length})</summary>
      <ul class="nodes">${orphanedPaths.slice(0, 100).map((path) => html`<li>
        <a href=${routeUrl('tree', { path })}>${path}</a></li>`)}</ul>
    </details>`}
    <h3>${crash ? 'Changes up to the crash' : 'Recent changes'}</h3>
    <${ChangeList} rows=${last.rows} route=${route} />
    <p class="links">
      <a href=${routeUrl('log', { vm })}>All changes</a>
      <a href=${routeUrl('tree', { path: `/local/domain/${instance.domid}`, at: instance.end_time && new Date(end - 1).toISOString() })}>Browse nodes</a>
    </p>
  <//>`;
}
