// The HTTP API. Each request runs a vxs command, and the response is its `--json` output, one
// object per line. vxs-json(5) documents the fields. Arguments go to vxs as the user typed them.
import { escapeInvisible, parseRow } from './escape.js';
import { authorisation, hostName, isConversion, memberName } from './session.js';
import { imposeZone, zoneCandidates } from './time.js';

/// `kind` is one of:
///   absent        vxs has found nothing
///   unknown       the history cannot tell
///   invalid       an argument is invalid
///   failed        vxs or the server has failed
///   unauthorised  the token is wrong
///   unreachable   there was no complete response
export class ApiError extends Error {
  constructor(message, kind) {
    super(message);
    this.kind = kind;
  }
}
const kindsByExitStatus = { 1: 'absent', 2: 'invalid', 5: 'unknown' };

export function apiUrl(command, fields) {
  const query = new URLSearchParams();
  if (memberName() && !command.startsWith('pool')) query.set('host', hostName());
  for (const [name, value] of Object.entries(fields)) {
    for (const item of [value].flat())
      if (![undefined, null, '', false].includes(item)) query.append(name, item);
  }
  return `/api/${command}?${query}`;
}

let queryZone = null;
/// Returns the TZ with which the server runs vxs, or null before its first response.
export const timeZone = () => queryZone;

/// A limit of an answer is {message, hint, isWarning}. It is a warning if the answer may be untrue.
const limitKinds = /^(ambiguous_time|expired|missing|unknown|omitted_\w+|\w+_note)\//;

/// Divides the standard error of vxs into {limits, error}. `error` may be null.
function parseMessages({ error, note, exit_status: exitStatus }, httpStatus) {
  const limits = [];
  const others = [];
  for (const block of (error ?? note).split(/\n(?!hint: )/)) {
    const text = block.split('\n').map(escapeInvisible).join('\n');
    const [, label, message, hint] = /^(?:(note|warning): )?(.*)(?:\nhint: (.*))?/.exec(text);
    if (label || error === undefined)
      limits.push({ message, hint, isWarning: label === 'warning' });
    else others.push(text);
  }
  const kind = httpStatus === 401 ? 'unauthorised' : (kindsByExitStatus[exitStatus] ?? 'failed');
  return { limits, error: others.length > 0 ? new ApiError(others.join('\n'), kind) : null };
}

async function* readLines(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  try {
    for (let partialLine = ''; ;) {
      const { done, value } = await reader.read();
      if (done) return;
      silentSeconds = 0;
      const lines = (partialLine + value).split('\n');
      partialLine = lines.pop();
      yield* lines.filter(Boolean); // An empty line only keeps the connection alive.
    }
  } finally {
    reader.cancel().catch(() => {}); // Terminates the command if the caller stopped early.
  }
}

/// Runs a command and yields its output as it arrives. Each item has one of these fields:
///   row    an object of the result
///   limit  a limit of the result
///   copy   the age of another host's history
///   pulse  the state of the daemon, every few seconds, if `wantsPulse` is set
/// Throws ApiError. `signal` cancels the request.
export async function* runCommand(command, fields, signal, wantsPulse = false) {
  const controller = new AbortController();
  const abort = () => controller.abort();
  signal?.addEventListener('abort', abort);
  requests.add(abort);
  try {
    const response = await fetch(apiUrl(command, fields), {
      headers: {
        ...authorisation(sessionStorage.getItem('token')),
        ...(wantsPulse && { Pulse: '1' }),
        'Time-Zone': zoneCandidates(),
      },
      signal: controller.signal,
    });
    queryZone = response.headers.get('Time-Zone') ?? queryZone;
    if (queryZone && isConversion()) imposeZone(queryZone);
    for await (const line of readLines(response.body)) {
      const row = parseRow(line);
      if (row.schema?.startsWith('copy_note/')) {
        yield { copy: row };
      } else if (limitKinds.test(row.schema)) {
        const isUnknown = row.schema.startsWith('unknown/');
        yield { limit: { message: row.message, hint: row.hint, isWarning: isUnknown, isUnknown } };
      } else if (!row.schema && (row.error ?? row.note) !== undefined) {
        const { limits, error } = parseMessages(JSON.parse(line), response.status);
        yield* limits.map((limit) => ({ limit }));
        if (error) throw error;
      } else {
        yield row.pulse === undefined ? { row } : row;
      }
    }
  } catch (error) {
    if (error instanceof ApiError) throw error;
    throw new ApiError('Cannot reach the server. Check that vxs web is running.', 'unreachable');
  } finally {
    requests.delete(abort);
    signal?.removeEventListener('abort', abort);
  }
}

/// The server sends a line at least every five seconds for each request.
const maxSilentSeconds = 8;
const requests = new Set(); // The functions that abort them.
let silentSeconds = 0;
// A hung tunnel reports no error. Counting ticks ignores the time for which this page was blocked.
setInterval(() => {
  silentSeconds = requests.size === 0 ? 0 : silentSeconds + 1;
  if (silentSeconds >= maxSilentSeconds) requests.forEach((abort) => abort());
}, 1000);
