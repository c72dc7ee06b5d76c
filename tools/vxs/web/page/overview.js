// The overview below the navigation bar: the daemon's health and load, and the VMs that have failed
// recently or are still waiting.
import { runCommand } from './api.js';
import {
  isUnknown,
  scheduleRefresh,
  useHasPainted,
  usePeriodicRefresh,
  useQuery,
} from './client.js';
import { Limits } from './limits.js';
import { html, useEffect, useRef, useState } from './preact.js';
import { isConversion, isExternalRepository, isOtherHost, isReport } from './session.js';
import { formatDateTime, parseTime } from './time.js';
import { VmCard, vmLabel, vmUrl } from './vms.js';
import { capitalise, classes, formatCount, Menu, Problem } from './widgets.js';

const problemNames = { failed: 'failed', unknown: 'unknown', in_progress: 'in progress' };

/// Returns the latest object from `vxs status`, or null. Its additional field `requestRate` is the
/// number of requests per second since the previous poll, or null. Polls once a minute, and when
/// the daemon's `pulse` changes. The next poll then comes early, to provide a rate. During a
/// critical problem it polls more often, so that the operator sees the effect of a remedy.
export function useStatus(isEnabled, pulse) {
  const [status, setStatus] = useState(null);
  const previous = useRef({});
  const isCritical = status?.problems.some(({ severity }) => severity === 'critical') ?? false;
  useEffect(() => {
    if (!isEnabled) return undefined;
    const controller = new AbortController();
    async function poll() {
      try {
        if (document.hidden) return;
        for await (const { row } of runCommand('status', {}, controller.signal)) {
          if (!row) continue;
          const { pid, restarts, requests, at } = previous.current;
          const sample = { at: performance.now(), ...row.daemon };
          const isSameRun = row.daemon && pid === sample.pid && restarts === sample.restarts;
          const requestRate = isSameRun
            ? (1000 * (sample.requests - requests)) / (sample.at - at)
            : null;
          setStatus({ ...row, requestRate });
          previous.current = sample;
        }
      } catch {
        // followHistory() already reports an unreachable server.
      }
    }
    poll();
    const timers = isExternalRepository()
      ? []
      : [setTimeout(poll, 2000), setInterval(poll, isCritical ? 5000 : 60_000)];
    document.addEventListener('visibilitychange', poll);
    return () => {
      controller.abort();
      timers.forEach((timer) => clearTimeout(timer));
      document.removeEventListener('visibilitychange', poll);
    };
  }, [isEnabled, pulse, isCritical]);
  // The limits of the answers depend on the daemon. The first pulse only confirms its state.
  const wasKnown = useRef(false);
  useEffect(() => {
    if (wasKnown.current || pulse === 'silent') scheduleRefresh();
    wasKnown.current = pulse !== '';
  }, [pulse]);
  return status;
}

/// Returns [class, text, tooltip] for the health badge.
function describeHealth(connection, pulse, status, problems) {
  if (connection === 'disconnected')
    return [
      'disconnected',
      'Disconnected',
      'Reconnecting automatically. Check that vxs web and any SSH tunnel are still running',
    ];
  if (connection === 'unavailable')
    return [
      'critical',
      isOtherHost() ? 'No copy' : 'No history',
      'Cannot read the history of this host',
    ];
  if (pulse === 'silent' && !isExternalRepository())
    return ['critical', 'Daemon not responding', 'The data shown may be out of date'];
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
  // The menu has the limits, because they do not concern the view.
  const query = useQuery(
    useHasPainted() ? 'why' : null,
    { period: 1 },
    { isBackground: true, isLookup: true },
  );
  const { error, limits, isComplete } = query;
  const [period, ...rows] = query.rows;
  usePeriodicRefresh(rows.some((row) => row.verdict === 'in_progress'));
  if (!isComplete) return null;
  const heading = html`
    <p class="period">${period?.summary ?? capitalise(error?.message ?? '')}</p>
    <${Limits} limits=${limits} />
  `;
  if (rows.length === 0 && (error || isUnknown(query))) {
    return html`
      <span class="vm-problems in_progress">
        <${Menu} id="vm-problems" label="VM failures are unknown">${heading}<//>
      </span>
    `;
  }
  if (rows.length === 0) return html`<span class="figure period">${period?.summary}</span>`;
  const groups = Object.entries(problemNames)
    .map(([verdict, name]) => [name, rows.filter((row) => row.verdict === verdict)])
    .filter(([, vms]) => vms.length > 0);
  const first = groups[0]?.[1][0] ?? rows[0];
  const label = groups
    .map(([name, { length }], i) => `${i === 0 ? formatCount(length, 'VM') : length} ${name}`)
    .join(', ');
  const start = formatDateTime(parseTime(period.start_time), false);
  const since = start && `since ${start.slice(0, -':00'.length)}`;
  return html`
    <span class=${`vm-problems ${first.verdict}`}>
      <${Menu} id="vm-problems" label=${html`${label} <small>${since}</small>`}>
        ${heading}
        ${rows.map((row) => html`<${VmCard} instance=${row} />`)}
      <//>
      <a class="latest" href=${vmUrl(first)}><b>${vmLabel(first)}</b> ${first.summary}</a>
    </span>
  `;
}

/// `connection` and `pulse` are those of followHistory(). `connection` starts as 'connecting'.
export function Overview({ connection, pulse, status }) {
  const problems = status?.problems.filter((problem) => problem.severity !== 'info') ?? [];
  const [kind, text, title] = describeHealth(connection, pulse, status, problems);
  const isLost = connection === 'disconnected' || (pulse === 'silent' && !isExternalRepository());
  return html`
    <section id="overview" aria-label="Overview" class=${classes(isLost && 'lost')}>
      <span class=${`state ${kind}`} title=${title} role="status">${text}</span>
      ${isLost && html`<span>The data shown may be out of date.</span>`}
      ${status && !isLost && html`<${Figures} status=${status} />`}
      <${VmProblems} />
    </section>
    ${problems.map((problem) => html`<${Problem} ...${problem} />`)}
  `;
}
