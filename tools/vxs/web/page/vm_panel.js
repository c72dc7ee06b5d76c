// The panel for one VM. It shows `vxs why`: the verdict, the evidence and the next step, then a
// waterfall for each operation, the devices and the recent changes.
import { ChangeList, groupRepeats } from './changes.js';
import { useQuery } from './client.js';
import { Placeholder } from './limits.js';
import { NodeChanges } from './node_changes.js';
import { html, useEffect, useRef, useState } from './preact.js';
import { rangeFields } from './range.js';
import { routeUrl, urlWith } from './route.js';
import { memberName } from './session.js';
import {
  formatDateTime,
  formatDuration,
  formatTime,
  formatTimestamp,
  parseTime,
  zoneName,
} from './time.js';
import { displayedVerdict, instanceKey, VerdictIcon, vmLabel } from './vms.js';
import { Waterfall } from './waterfall.js';
import { Command, Panel } from './widgets.js';
import { domainPath } from './xen.js';

/// The evidence of a finding, or the steps of a device.
const Steps = ({ steps }) => html`
  <ol class="steps">
    ${steps.map(({ time, seq, author, text }, i) => {
      const delta = parseTime(time) - parseTime(steps[i - 1]?.time);
      return html`
        <li>
          ${
            time &&
            html`
              <time>${formatTime(parseTime(time))}</time>${' '}
              <span class="delta">${delta > 0 && `+${formatDuration(delta)}`}</span>${' '}
            `
          }
          <span>
            ${text}${' '}
            <small>${author} ${seq && html`<a href=${urlWith({ change: seq })}>#${seq}</a>`}</small>
          </span>
        </li>
      `;
    })}
  </ol>
`;

function Finding({ verdict, title, finding }) {
  return html`
    <section class=${`finding ${verdict}`}>
      <h3><${VerdictIcon} verdict=${verdict} /><span>${title}</span></h3>
      ${
        finding &&
        html`
          <dl>
            ${
              finding.evidence.length > 0 &&
              html`<dt>Evidence</dt><dd><${Steps} steps=${finding.evidence} /></dd>`
            }
            ${finding.hint && html`<dt>Next step</dt><dd class="next-step">${finding.hint}</dd>`}
          </dl>
        `
      }
    </section>
  `;
}

function Lifetime({ instance }) {
  const start = parseTime(instance.start_time);
  const end = parseTime(instance.end_time ?? instance.as_of_time);
  const shutdown = parseTime(instance.shutdown_time);
  const reason = instance.shutdown_reason;
  const facts = [
    start > 0 && `Created ${formatDateTime(start, false)} ${zoneName(start)}`,
    reason &&
      `${reason === 'crash' ? 'Crashed' : `Shut down (${reason})`}` +
        `${shutdown > 0 ? ` at ${formatTime(shutdown)}` : ''}`,
    end >= start &&
      `${instance.end_time ? 'Destroyed after' : 'Exists for'} ${formatDuration(end - start)}`,
    instance.started_by && `Started by ${instance.started_by}`,
    instance.shutdown_requested_by && `Shutdown requested by ${instance.shutdown_requested_by}`,
    instance.destroyed_by && `Destroyed by ${instance.destroyed_by}`,
    instance.uuid,
  ];
  return html`
    <p class="facts">${facts.filter(Boolean).map((fact) => html`<span>${fact}</span> `)}</p>
  `;
}

function Device({ device, isOpen }) {
  const { connect_duration_us: connectDuration, backend_domid: backend, outcome } = device;
  const element = useRef();
  useEffect(() => void (isOpen && element.current.scrollIntoView({ block: 'nearest' })), [isOpen]);
  return html`
    <details class="device" open=${isOpen} ref=${element}>
      <summary>
        <b>${device.name}</b>${' '}
        <span class=${outcome}>
          ${outcome === 'not_reached' ? 'setup interrupted' : outcome.replace('_', ' ')}
        </span>
        ${
          outcome === 'connected' &&
          connectDuration !== null &&
          ` after ${formatDuration(connectDuration / 1000)}`
        }
        ${backend !== null && html` <small>backend in dom${backend}</small>`}
      </summary>
      <${Steps} steps=${device.steps} />
    </details>
  `;
}

/// Compares a failed start with that of `peer`. The query runs only when the user expands it.
function Comparison({ peer, vm }) {
  const [isOpen, setOpen] = useState(false);
  const query = useQuery(
    isOpen ? 'diff' : null,
    { starts: 1, from: instanceKey(peer), to: vm },
    { isImmutable: true },
  );
  return html`
    <details onToggle=${(event) => setOpen(event.target.open)}>
      <summary>Compare with the successful start of ${vmLabel(peer)}</summary>
      ${
        query.rows.length === 0 &&
        html`<${Placeholder} query=${query} emptyText="No differences." />`
      }
      <${NodeChanges} changes=${query.rows} isOrdered />
    </details>
  `;
}

/// Finds a successfully started VM to compare with `instance`. Prefers VMs with the same device
/// classes, and then the closest start time.
function findHealthyPeer(instances, instance) {
  const deviceClasses = (item) =>
    item.devices
      .map((device) => device.class)
      .sort()
      .join();
  const distance = (item) =>
    (Math.abs(parseTime(item.start_time) - parseTime(instance.start_time)) || 0) +
    (deviceClasses(item) === deviceClasses(instance) ? 0 : 1e15);
  return instances
    .filter((item) => item.verdict === 'healthy' && item.devices.length > 0)
    .filter((item) => item.start_time || !instance.start_time)
    .sort((a, b) => distance(a) - distance(b))[0];
}

const maxRecentChanges = 15;
const maxListedOrphans = 100;

function RecentChanges({ instance, vm, route }) {
  // Hide the toolstack's clean-up after a crash.
  const crash = instance.shutdown_reason === 'crash' && instance.shutdown_time;
  const { rows } = useQuery('log', {
    vm,
    until: route.fields.at ?? crash,
    limit: maxRecentChanges,
  });
  const [start, end] = [instance.start_time, instance.end_time ?? instance.as_of_time].map(
    parseTime,
  );
  const groups = groupRepeats(rows, { isVmLog: true, hasOlder: rows.length === maxRecentChanges });
  const margin = Math.max((end - start) / 10, 100);
  return html`
    ${rows.length > 0 && html`<h3>${crash ? 'Changes up to the crash' : 'Recent changes'}</h3>`}
    <${ChangeList} groups=${groups} route=${route} />
    <p class="links">
      <a href=${routeUrl('log', { vm, since: '', until: '' })}>All changes</a>
      <a
        href=${routeUrl('tree', {
          path: domainPath(instance.domid),
          at: instance.end_time && formatTimestamp(end - 1),
        })}
      >
        Browse nodes
      </a>
      <a href=${routeUrl('compare', { starts: 1, to: instanceKey(instance) })}>
        Compare this start with another
      </a>
      ${
        end >= start &&
        html`
          <a href=${routeUrl('timeline', rangeFields({ from: start - margin, to: end + margin }))}>
            Zoom the timeline to this VM
          </a>
        `
      }
    </p>
  `;
}

/// The VM's migrations, with a link to its diagnosis on each host.
function Itinerary({ uuid }) {
  // The itinerary has its own notes.
  const { rows } = useQuery('pool-why', { vm: uuid }, { isLookup: true });
  const { events = [], notes } = rows.find((row) => row.events) ?? {};
  if (events.every(({ kind, host }) => host === events[0].host && kind !== 'departure'))
    return null;
  return html`
    <h3>Across the pool</h3>
    <ol class="steps itinerary">
      ${events.map(
        ({ time, host, instance, message }) => html`
          <li>
            ${time && html`<time>${formatDateTime(parseTime(time), false)}</time>`}
            <a href=${routeUrl('timeline', { host, vm: instance })}>${message}</a>
          </li>
        `,
      )}
    </ol>
    ${notes.map(({ message }) => html`<p class="muted">Note: ${message}</p>`)}
  `;
}

/// `instance` is the result of `vxs why` for the VM argument `vm`, and `listed` that of `vxs vms`
/// if it has been loaded.
function Diagnosis({ instance, listed, vm, instances, route }) {
  const { findings, operations, devices, dependents } = instance;
  const peer = instance.verdict === 'failed' && findHealthyPeer(instances, instance);
  const orphans = listed?.orphaned_paths ?? [];
  const isRelevant = (operation, i) =>
    operations.length <= 3 || operation.verdict !== 'healthy' || i === operations.length - 1;
  return html`
    <${Lifetime} instance=${instance} />
    ${
      route.fields.at &&
      html`
        <p class="note">
          This diagnosis ignores the changes
          after ${formatDateTime(parseTime(instance.as_of_time)) || route.fields.at}. ${' '}
          <a href=${urlWith({ at: '' })}>Show the latest</a>
        </p>
      `
    }
    <${Finding} verdict=${displayedVerdict(instance)}
      title=${`${instance.vm || vmLabel(instance)} ${instance.summary}`} finding=${findings[0]} />
    ${
      findings.length > 1 &&
      html`
        <details class="other-findings">
          <summary>Other findings (${findings.length - 1})</summary>
          ${findings.slice(1).map(
            (finding) => html`
              <${Finding} verdict=${finding.verdict} finding=${finding} title=${finding.message} />
            `,
          )}
        </details>
      `
    }
    ${instance.notes.map(({ message }) => html`<p class="note">Note: ${message}</p>`)}
    ${instance.scope && html`<p class="muted">Scope: ${instance.scope}</p>`}
    ${memberName() && instance.uuid && html`<${Itinerary} uuid=${instance.uuid} />`}
    ${operations.map(
      (operation, i) => html`
        <${Waterfall} key=${i} operation=${operation} isOpen=${isRelevant(operation, i)} />
      `,
    )}
    ${
      dependents.length > 0 &&
      html`
        <h3>VMs with a backend in this domain</h3>
        <p class="links dependents">
          ${dependents.map(
            (item) => html`
              <span>
                <a href=${routeUrl('timeline', { vm: `dom${item.domid}@${item.seq}` })}>
                  ${vmLabel(item)}
                </a>${' '}
                <small>${item.devices.join(', ')}</small>
              </span>
            `,
          )}
        </p>
      `
    }
    ${devices.length > 0 && html`<h3>Devices</h3>`}
    ${devices.map(
      (device) => html`
        <${Device} device=${device} isOpen=${device.name === route.fields.device} />
      `,
    )}
    ${peer && html`<${Comparison} peer=${peer} vm=${vm} />`}
    ${
      orphans.length > 0 &&
      html`
        <details open>
          <summary>Orphaned nodes (${orphans.length})</summary>
          <ul class="paths">
            ${orphans
              .slice(0, maxListedOrphans)
              .map((path) => html`<li><a href=${routeUrl('tree', { path })}>${path}</a></li>`)}
          </ul>
          ${
            orphans.length > maxListedOrphans &&
            html`<p class="muted">Only the first ${maxListedOrphans} are listed.</p>`
          }
        </details>
      `
    }
    <${RecentChanges} instance=${instance} vm=${vm} route=${route} />
  `;
}

/// `query` is the result of `vxs why` for the VM in the URL. `instances` are the loaded VMs.
export function VmPanel({ query, instances, route }) {
  const [instance] = query.rows;
  const { vm, at } = route.fields;
  const listed = instance && instances.find((item) => instanceKey(item) === instanceKey(instance));
  return html`
    <${Panel} kind="vm-panel" title=${instance ? vmLabel(instance) : vm}
      close=${urlWith({ vm: '', at: '', device: '', change: '' })}
      tools=${html`<${Command} name="why" options=${{ at }} operands=${[vm]} />`}>
      ${
        instance
          ? html`
              <${Diagnosis} instance=${instance} listed=${listed} vm=${vm} instances=${instances}
                route=${route} />
            `
          : html`<${Placeholder} query=${query} />`
      }
    <//>
  `;
}
