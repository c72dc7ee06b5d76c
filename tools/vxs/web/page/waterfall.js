// The waterfall of one operation of a VM, such as a start, a stop or a hot-plug. Each row is a
// span: the time for which one component had to act, compared with the median on this host.
import { html } from './preact.js';
import { urlWith } from './route.js';
import { formatDateTime, formatDuration, offsetTicks, parseTime } from './time.js';
import { VerdictIcon } from './vms.js';
import { classes } from './widgets.js';

const operationNames = {
  start: 'Start',
  stop: 'Stop',
  attach: 'Hot-plug',
  detach: 'Unplug',
  reconnect: 'Reconnect',
  suspend: 'Suspend',
};
const componentNames = {
  toolstack: 'Toolstack',
  device_model: 'Device model',
  backend: 'Backend',
  hotplug_script: 'Hotplug script',
  guest: 'Guest',
  frontend: 'Frontend',
};

const formatMicroseconds = (us) => (us === null ? '' : formatDuration(us / 1000));
/// Whether a span took much longer than is usual on this host.
const isSlow = ({ duration_us: duration, median_us: median }) =>
  median !== null && duration > 3 * median && duration > median + 500_000;

/// Returns the length of the time axis in milliseconds, or 0 if the history has no times. It covers
/// all bars and medians, except that a long wait runs off the end, because it would hide the rest.
function axisLength(spans, offsetOf) {
  const latestEnd = (durationOf) =>
    Math.max(
      0,
      ...spans.map(
        (span) => offsetOf(span) + Math.max(durationOf(span), span.median_us) / 1000 || 0,
      ),
    );
  const withoutWaits = latestEnd((span) => (span.state === 'waiting' ? 0 : span.duration_us));
  return Math.min(
    latestEnd((span) => span.duration_us),
    Math.max(3 * withoutWaits, 10_000),
  );
}

function Span({ span, offset, length, message }) {
  const percent = (ms) => Math.min(100, (100 * ms) / length);
  const place = (us) => ({
    left: `${percent(offset)}%`,
    width: `${percent(offset + us / 1000) - percent(offset)}%`,
  });
  const isPlaced = length > 0 && offset >= 0;
  // The message is aligned with the bar, on the side that has more space.
  const isLate = isPlaced && percent(offset) > 45;
  const margin =
    isPlaced &&
    (isLate
      ? { marginRight: `${100 - percent(offset + span.duration_us / 1000)}%` }
      : { marginLeft: `${percent(offset)}%` });
  return html`
    <a
      class=${classes('span', span.component, span.state)}
      href=${span.seq ? urlWith({ change: span.seq }) : null}
      title=${
        `${span.description} (${span.state})` +
        `${offset >= 0 ? `, starts at +${formatDuration(offset)}` : ''}`
      }
    >
      <b class="device-name" title=${span.device}>${span.device ?? html`<small>VM</small>`}</b>
      <span class="step">
        <span class="component">${componentNames[span.component] ?? span.component}</span>${' '}
        <span>${span.description}</span>
      </span>
      <span class="plot">
        ${
          isPlaced &&
          html`
            <span class="bars">
              <i class="bar" style=${place(span.duration_us)} />
              ${
                span.median_us !== null && html`<i class="median" style=${place(span.median_us)} />`
              }
            </span>
          `
        }
        ${!isPlaced && !message && html`<small>${span.state}</small>`}
        ${
          message &&
          html`
            <span class=${classes('message', isLate && 'late')} style=${margin || null}>
              <span>${message}</span>
            </span>
          `
        }
      </span>
      <span class=${classes('duration', isSlow(span) && 'slow')}>
        ${isSlow(span) && '▲ '}${formatMicroseconds(span.duration_us)}
      </span>
      <span class="duration usual">${formatMicroseconds(span.median_us) || '–'}</span>
    </a>
  `;
}

export function Waterfall({ operation, isOpen }) {
  const { spans } = operation;
  const start = parseTime(operation.start_time);
  const offsetOf = (span) => parseTime(span.start_time) - start;
  const length = axisLength(spans, offsetOf);
  const messageFor = ({ message, state }) =>
    message ?? { failed: 'failed', waiting: 'still waiting' }[state];
  const axis = length > 0 ? offsetTicks(length) : [];
  const at = (tick) => ({ left: `${(100 * tick.at) / length}%` });
  return html`
    <details class=${classes('waterfall', length === 0 && 'untimed')} open=${isOpen}>
      <summary>
        <${VerdictIcon} verdict=${operation.verdict} />
        <b>${operationNames[operation.kind] ?? operation.kind} ${operation.device}</b>
        <span class="total">${formatMicroseconds(operation.duration_us)}</span>
        <time>${formatDateTime(start)}</time>
      </summary>
      <div class="spans">
        ${
          length > 0 &&
          html`
            <div class="span axis-row">
              <span class="legend">
                ${
                  spans.some((span) => span.median_us !== null)
                    ? html`<i class="median" />median on this host`
                    : 'Too few VMs for a median'
                }
                ${spans.some(isSlow) && html`<b class="duration slow">▲</b> much slower`}
              </span>
              <span class="plot">
                ${axis.map((tick) => html`<span style=${at(tick)}>${tick.text}</span>`)}
              </span>
              <span class="duration">Duration</span>
              <span class="duration usual">Median</span>
            </div>
            <div class="span grid-row" aria-hidden="true">
              <span class="plot">${axis.map((tick) => html`<i style=${at(tick)} />`)}</span>
            </div>
          `
        }
        ${spans.map(
          (span) => html`
            <${Span} span=${span} offset=${offsetOf(span)} length=${length}
              message=${messageFor(span)} />
          `,
        )}
      </div>
    </details>
  `;
}
