// What the page shows is in its address, #/VIEW?FIELDS, so that it can be sent to somebody, and so that the
// browser's "back" works.
import { useEffect, useState } from './preact.js';

const parse = () => {
  const [view, query = ''] = location.hash.replace(/^#\/?/, '').split('?');
  return { view: view || 'timeline', fields: Object.fromEntries(new URLSearchParams(query)) };
};

/// The address of a view. Fields that are empty are left out.
export function to(view, fields = {}) {
  const filled = Object.entries(fields).filter(([, value]) => value !== undefined && value !== null && value !== '');
  const query = new URLSearchParams(filled).toString();
  return `#/${view}${query === '' ? '' : `?${query}`}`;
}
export const go = (view, fields) => {
  location.hash = to(view, fields);
};

/// {view, fields} of the address, now and whenever it changes.
export function useRoute() {
  const [route, setRoute] = useState(parse);
  useEffect(() => {
    const read = () => setRoute(parse());
    addEventListener('hashchange', read);
    return () => removeEventListener('hashchange', read);
  }, []);
  return route;
}
