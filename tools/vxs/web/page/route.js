// Routing. The view and its parameters are stored in the URL as #/VIEW?FIELDS, so that links can be
// shared and the browser's Back button works.
import { useEffect, useState } from './preact.js';

const parseRoute = () => {
  const [view, query = ''] = location.hash.replace(/^#\/?/, '').split('?');
  return { view: view || 'timeline', fields: Object.fromEntries(new URLSearchParams(query)) };
};

/// Returns the URL of a view. Empty fields are omitted.
export function routeUrl(view, fields = {}) {
  const nonEmpty = Object.entries(fields).filter(([, value]) => value !== undefined && value !== null && value !== '');
  const query = new URLSearchParams(nonEmpty).toString();
  return `#/${view}${query === '' ? '' : `?${query}`}`;
}
export const navigate = (view, fields) => {
  location.hash = routeUrl(view, fields);
};

/// Returns the current {view, fields}, and re-renders the component when the URL changes.
export function useRoute() {
  const [route, setRoute] = useState(parseRoute);
  useEffect(() => {
    const update = () => setRoute(parseRoute());
    addEventListener('hashchange', update);
    return () => removeEventListener('hashchange', update);
  }, []);
  return route;
}
