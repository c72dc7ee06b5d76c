// Routing. The view and its parameters are stored in the URL as #/VIEW?FIELDS, so that links can be
// shared and the browser's Back button works.
import { useEffect, useState } from './preact.js';

export const parseRoute = () => {
  const [view, query = ''] = location.hash.replace(/^#\/?/, '').split('?');
  const params = new URLSearchParams(query);
  const fields = [...params.keys()].map((name) => [name, params.getAll(name).join()]);
  return { view: view || 'timeline', fields: Object.fromEntries(fields) };
};

/// Returns the URL of a view. Empty fields are omitted. The host and the time range are
/// inherited from the current URL unless `fields` sets them, because they apply to all views.
export function routeUrl(view, fields = {}) {
  const { host, since, until } = parseRoute().fields;
  const nonEmpty = Object.entries({ host, since, until, ...fields }).filter(
    ([, value]) => (value ?? '') !== '',
  );
  const query = new URLSearchParams(nonEmpty).toString();
  return `#/${view}${query === '' ? '' : `?${query}`}`;
}
/// Returns the current URL with some fields changed.
export function urlWith(fields) {
  const route = parseRoute();
  return routeUrl(route.view, { ...route.fields, ...fields });
}
export const navigate = (url) => location.assign(url);

/// Returns the current {view, fields}, and re-renders the component when the URL changes.
export function useRoute() {
  const [route, setRoute] = useState(parseRoute);
  useEffect(() => {
    const update = () => setRoute(parseRoute());
    addEventListener('hashchange', update);
    update();
    return () => removeEventListener('hashchange', update);
  }, []);
  return route;
}

/// Supports a control that changes the URL continuously, such as a slider. Returns [draft,
/// setDraft]. A draft is an object of fields. It replaces the URL's fields, without a new entry in
/// the browser's history, once it has been stable for `delayMs`, and then becomes null.
export function useDraftFields(route, delayMs) {
  const [draft, setDraft] = useState(null);
  useEffect(() => {
    const timer = draft && setTimeout(() => location.replace(urlWith(draft)), delayMs);
    return () => clearTimeout(timer);
  }, [draft]);
  useEffect(() => setDraft(null), [route]);
  return [draft, setDraft];
}
