// The access token, and the kind of history that the server shows.
import { parseRoute } from './route.js';

const sessionKeys = ['token', 'host', 'copy', 'member'];
const storeSession = (session) =>
  sessionKeys.forEach((key) => sessionStorage.setItem(key, session[key] ?? ''));
export const authorisation = (token) => ({ Authorization: `Bearer ${token ?? ''}` });

/// Moves the parameters of the URL that `vxs web` prints (#host=xen1&token=…) into session storage,
/// which is private to this tab, and replaces them with `route`. Returns false if the URL has no
/// token.
export function storeTokenFromUrl(route = '') {
  const params = new URLSearchParams(location.hash.slice(1));
  if (!params.has('token')) return false;
  storeSession(Object.fromEntries(params));
  history.replaceState(null, '', route.startsWith('#/') ? route : '#/');
  return true;
}

/// Passes the token between the open tabs of this origin, so that a link works in a new tab. The
/// promise resolves once this tab has a token. A cookie would also reach servers on other ports of
/// localhost, and local storage would keep the token for the next program that uses this port.
export function shareToken() {
  const channel = new BroadcastChannel('session');
  const hasToken = () => Boolean(sessionStorage.getItem('token'));
  return new Promise((resolve) => {
    channel.onmessage = async ({ data }) => {
      if (data === 'request') {
        if (hasToken()) channel.postMessage({ ...sessionStorage });
      } else if (!hasToken()) {
        // The other tab may be left over from an earlier server.
        const request = { method: 'HEAD', headers: authorisation(data.token) };
        const response = await fetch('/api/status', request).catch(() => null);
        if (!response?.ok) return;
        storeSession(data);
        resolve();
      }
    };
    if (hasToken()) resolve();
    else channel.postMessage('request');
  });
}

/// Returns the name of the server's host in its pool, or '' if no other host can be selected.
export const memberName = () => sessionStorage.getItem('member') ?? '';
/// Returns the host whose history the page shows.
export const hostName = () =>
  (memberName() && parseRoute().fields.host) || (sessionStorage.getItem('host') ?? '');
export const isOtherHost = () => memberName() !== '' && hostName() !== memberName();
/// Returns true if the history comes from --repository.
export const isSavedHistory = () => Boolean(sessionStorage.getItem('copy'));
/// Returns true if the server's own daemon does not write the history.
export const isExternalRepository = () => isSavedHistory() || isOtherHost();
/// Returns true if the history is a file from `vxs report`.
export const isReport = () => sessionStorage.getItem('copy') === 'report';
/// Returns true if the history was converted from a log, a dump or a daemon's tree.
export const isConversion = () => sessionStorage.getItem('copy') === 'once';
