// Names, links and cards for the domain instances that `vxs vms` and `vxs why` print.
import { html } from './preact.js';
import { routeUrl } from './route.js';
import { formatDateTime, formatDay, formatTime, parseTime } from './time.js';
import { classes, formatCount } from './widgets.js';

/// Returns the VM argument that identifies this instance in other queries: dom7#161, or dom7@TIME
/// if the domain was never introduced, or dom7 if the history has no times either.
export function instanceKey({ domid, incarnation, start_time: start }) {
  if (incarnation !== null) return `dom${domid}#${incarnation}`;
  return start ? `dom${domid}@${start}` : `dom${domid}`;
}
/// Returns "web1 (dom1)", or "dom1" if the VM has no name.
export const vmLabel = (instance) =>
  instance.vm ? `${instance.vm} (dom${instance.domid})` : `dom${instance.domid}`;
export const vmUrl = (instance, fields = {}) =>
  routeUrl('timeline', { ...fields, vm: instanceKey(instance) });

/// Parses "web1 (dom7)" or "dom7", the forms that the JSON schema specifies for `vm_label`.
/// Returns null for anything else.
export function parseVmLabel(label) {
  const match = /^dom(\d+)$|^(.*) \(dom(\d+)\)$/.exec(label ?? '');
  return match && { name: match[2] ?? label, domid: Number(match[1] ?? match[3]) };
}

/// Whether a row of `vxs top` is a guest that puts load on the host. The same rate is normal for a
/// toolstack, and for a guest during the second in which its drivers connect.
export const isNoisyGuest = (row) =>
  row.peak_per_second >= 10 && row.change_count >= 200 && parseVmLabel(row.author) !== null;

const verdicts = {
  healthy: ['✓', 'Healthy'],
  failed: ['✕', 'Failed'],
  in_progress: ['…', 'In progress'],
  unknown: ['?', 'Unknown'],
  neutral: ['–', 'No failure'],
};

/// Returns the verdict to display. A VM that stopped before its devices connected gets no tick.
export function displayedVerdict({ verdict, devices }) {
  const isInterrupted = devices.some((device) => device.outcome === 'not_reached');
  return verdict === 'healthy' && isInterrupted ? 'neutral' : verdict;
}

/// A symbol for a verdict, so that the verdict does not depend on colour alone.
export function VerdictIcon({ verdict }) {
  const [symbol, name] = verdicts[verdict] ?? verdicts.unknown;
  return html`
    <i class=${`verdict-icon ${verdict}`} role="img" aria-label=${name} title=${name}>${symbol}</i>
  `;
}

export const VmName = ({ instance }) => html`
  <b>${instance.vm || vmLabel(instance)}</b>${' '}
  <small>${instance.vm && `(dom${instance.domid})`}</small>
`;

/// A link to a VM's diagnosis, with its verdict and summary. `fields` are added to the link.
export function VmCard({ instance, isOpen, fields }) {
  const start = parseTime(instance.start_time);
  const orphans = instance.orphaned_paths?.length;
  return html`
    <a data-row class=${classes('card', displayedVerdict(instance), isOpen && 'open')}
      href=${vmUrl(instance, fields)}>
      <${VerdictIcon} verdict=${displayedVerdict(instance)} />
      <span class="name"><${VmName} instance=${instance} /></span>
      ${
        start > 0 &&
        html`
          <time title=${`Created ${formatDateTime(start)}`}>
            ${formatDay(start)}${' '}
            ${formatTime(start).slice(0, 5)}
          </time>
        `
      }
      <span class="summary">
        ${instance.summary}${orphans > 0 && `; ${formatCount(orphans, 'node')} orphaned`}
      </span>
    </a>
  `;
}
