// The overview below the navigation bar: the daemon's health and load, and the VMs that have failed
// recently or are still waiting.
import {
  isConversion,
  isExternalRepository,
  isOtherHost,
  isReport,
  isUnknown,
  streamRows,
  useHasPainted,
  usePeriodicRefresh,
  useQuery,
} from './client.js';
import { html, useEffect, useState } from './preact.js';
import { formatDateTime, parseTime } from './time.js';
import { VmCard, vmLabel, vmUrl } from './vms.js';
import { formatCount, Menu, Problem } from './widgets.js';

const maxListedVms = 50;
const problemNames = { failed: 'failed', unknown: 'unknown', in_progress: 'in progress' };

/// Returns the latest object from `vxs status`, or null. Its additional field `requestRate` is the
/// number of requests per second since the previous poll, or null. Polls once a minute, because a
/// crashed daemon produces no change that would trigger a refresh. The second poll comes early, to
/// provide the first rate.
export function useStatus(isEnabled) {
  const [status, setStatus] = useState(null);
  useEffect(() => {
    if (!isEnabled) return undefined;
    let previous = null;
    async function poll() {
      try {
        if (document.hidden) return;
        for await (const row of streamRows('status')) {
          if (!row.problems) continue;
          const sample = { at: performance.now(), ...row.daemon };
          const isSameRun =
            row.daemon && previous?.pid === sample.pid && previous.restarts === sample.restarts;
          setStatus({
            ...row,
            requestRate: isSameRun
              ? (1000 * (sample.requests - previous.requests)) / (sample.at - previous.at)
              : null,
          });
          previous = sample;
        }
      } catch {
        // followHistory() already reports an unreachable server.
      }
    }
    poll();
    const timers = isExternalRepository()
      ? []
      : [setTimeout(poll, 2000), setInterval(poll, 60_000)];
    document.addEventListener('visibilitychange', poll);
    return () => {
      timers.forEach((timer) => clearTimeout(timer));
      document.removeEventListener('visibilitychange', poll);
    };
  }, [isEnabled]);
  return status;
}

/// Returns [class, text, tooltip] for the health badge.
function describeHealth(connection, status, problems) {
  if (connection === 'disconnected')
    return [
      'disconnected',
      'Disconnected',
      'Reconnecting automatically. Check that vxs web and any SSH tunnel are still running',
    ];
  if (connection === 'unavailable')
    return ['critical', 'No copy', 'Cannot read the history of this host'];
  if (connection === 'connecting' || !status) return ['connecting', 'Connecting…', ''];
  if (isOtherHost()) return ['repository', 'Copy', 'Showing a copy of the history of this host'];
  if (isReport()) return ['repository', 'Report', 'Showing a filtered part of a history'];
  if (isConversion()) return ['repository', 'Read once', 'Restart vxs web to see later changes'];
  if (isExternalRepository())
    return [
      'repository',
      'Saved history',
      `Showing ${status.history?.repository ?? 'a repository'}, not a running daemon`,
    ];
  if (problems.some((problem) => problem.severity === 'critical'))
    return ['critical', 'Daemon critical', 'The data shown may be out of date'];
  if (problems.length > 0)
    return [
      'live warning',
      `Daemon: ${formatCount(problems.length, 'warning')}`,
      'New changes appear within one second',
    ];
  return ['live', 'Daemon healthy', 'New changes appear within one second'];
}

const Figure = ({ value, unit, title }) => html`
  <span class="figure" title=${title}><b>${value}</b> ${unit}</span>
`;

function Figures({ status: { daemon, history, requestRate } }) {
  if (isExternalRepository() || !daemon) {
    const end = parseTime(history?.time);
    return (
      history &&
      html`
        <span class="figure">
          ${end ? html`Last change <b>${formatDateTime(end, false)}</b>` : 'No times recorded'}
        </span>
      `
    );
  }
  const format = (number) =>
    number?.toLocaleString('en', { maximumFractionDigits: number < 10 ? 1 : 0 }) ?? '…';
  return html`
    <${Figure} value=${format(requestRate)} unit="requests/s"
      title="Mean since the previous poll, at most a minute earlier" />
    <${Figure} value=${format(daemon.nodes)} unit="nodes" />
    <${Figure} value=${format(daemon.connections)}
      unit=${daemon.connections === 1 ? 'connection' : 'connections'} />
  `;
}

function VmProblems() {
  const { rows, expired, error, isComplete } = useQuery(
    useHasPainted() ? 'why' : null,
    {},
    { isBackground: true, maxRows: maxListedVms },
  );
  usePeriodicRefresh(rows.some((row) => row.verdict === 'in_progress'));
  if (rows.length === 0) {
    if (error && error.status !== 404)
      return html`<span class="figure error" title=${error.message}>Cannot diagnose VMs</span>`;
    if (isUnknown(expired))
      return html`<span class="figure error">Recent VM failures are unknown</span>`;
    return (
      isComplete &&
      html`
        <span class="figure">
          No recent VM failures${expired.length > 0 && ' (some history is missing)'}
        </span>
      `
    );
  }
  const groups = Object.entries(problemNames)
    .map(([verdict, name]) => [name, rows.filter((row) => row.verdict === verdict)])
    .filter(([, vms]) => vms.length > 0);
  const first = groups[0]?.[1][0] ?? rows[0];
  const label = groups
    .map(([name, { length }], i) => `${i === 0 ? formatCount(length, 'VM') : length} ${name}`)
    .join(', ');
  return html`
    <span class=${`vm-problems ${first.verdict}`}>
      <${Menu} id="vm-problems" label=${rows.length === maxListedVms ? `At least ${label}` : label}>
        ${rows.map((row) => html`<${VmCard} instance=${row} />`)}
      <//>
      <a class="latest" href=${vmUrl(first)}><b>${vmLabel(first)}</b> ${first.summary}</a>
    </span>
  `;
}

/// `connection` is the state that followHistory() reports, or 'connecting'.
export function Overview({ connection, status }) {
  const problems = status?.problems.filter((problem) => problem.severity !== 'info') ?? [];
  const [kind, text, title] = describeHealth(connection, status, problems);
  return html`
    <section id="overview" aria-label="Overview">
      <span class=${`state ${kind}`} title=${title} role="status">${text}</span>
      ${status && html`<${Figures} status=${status} />`}
      <${VmProblems} />
    </section>
    ${problems.map((problem) => html`<${Problem} ...${problem} />`)}
  `;
}
