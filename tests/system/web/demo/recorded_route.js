// Replaces route.js for the other modules of the page, and defines which routes are recorded. Any
// other route has no URL, so a link to it is plain text, or hidden by player.css.
import * as route from './route.js';

export { parseRoute, useRoute } from './route.js';

/// Time ranges, pairs of VMs and most views of past revisions have too many combinations.
function isRecorded(url) {
  const fields = new URLSearchParams(url.split('?')[1]);
  return (
    !['since', 'until', 'at', 'starts'].some((name) => fields.has(name)) &&
    !/@\d+$/.test(fields.get('vm'))
  );
}
const ifRecorded = (url) => (isRecorded(url) ? url : null);

export const routeUrl = (view, fields) => ifRecorded(route.routeUrl(view, fields));
export const urlWith = (fields) => ifRecorded(route.urlWith(fields));
export const navigate = (url) => url && route.navigate(url);

/// With the longest possible delay, zooming the timeline does not set a time range.
export const useDraftFields = (current) => route.useDraftFields(current, 2 ** 31 - 1);
