// The Search view. Matches one search term against VMs, paths, commands, process IDs and values.
import { ChangeList, revisionOf } from './changes.js';
import { useQuery } from './client.js';
import { Placeholder } from './limits.js';
import { html, useEffect } from './preact.js';
import { routeUrl, urlWith } from './route.js';
import { useMatchingNames } from './search_box.js';
import { instanceKey, VmCard } from './vms.js';
import { domainsPath } from './xen.js';

const maxNames = 10;
const maxInstances = 20;

/// Returns up to three searches of the log for `text`, each as {title, query}.
function searchesFor(text) {
  if (/^#\d+$/.test(text)) {
    const query = { graph: 1, since: '', until: text.slice(1) };
    return [{ title: `Changes up to ${text}`, query }];
  }
  const values = { title: 'Values containing this text', query: { value: text } };
  if (text.startsWith('/') || text.includes(':'))
    return [{ title: 'Changes at or below this path', query: { path: text, graph: 1 } }, values];
  const authors = { title: 'Changes by this VM or command', query: { by: text, graph: 1 } };
  const nodes = text.includes('/')
    ? { title: 'Changes to paths containing these components', query: { path: `/**/${text}/**` } }
    : { title: 'Nodes created with this name', query: { path: `/**/${text}`, op: 'create' } };
  return [authors, nodes, values];
}

/// Adds the result of useQuery() to `search`, which may be undefined.
function useSearch(search, { fields: { since, until } }) {
  const result = useQuery(
    search ? 'log' : null,
    { since, until, ...search?.query, limit: 10 },
    { mayBeInvalid: true },
  );
  return search && { ...search, ...result };
}

const ChangeResults = ({ title, query, rows, route }) =>
  rows.length > 0 &&
  html`
    <section>
      <h2>${title} ${query && html`<a href=${routeUrl('log', query)}>Show all</a>`}</h2>
      <${ChangeList} rows=${rows} route=${route} />
    </section>
  `;

/// Like useSearch(), for the commit whose ID starts with `id`. Also opens that commit.
function useCommitSearch(id, route) {
  const isId = /^[\da-f]{7,40}$/.test(id);
  const result = useQuery(
    isId ? 'show' : null,
    { commit: id },
    { isImmutable: true, isLookup: true },
  );
  // A number may also have been read as a sequence number.
  const rows = result.rows.filter((row) => row.commit?.startsWith(id));
  const change = rows[0] && revisionOf(rows[0]);
  useEffect(() => {
    if (change && !route.fields.change) location.replace(urlWith({ change }));
  }, [change]);
  return isId && { ...result, title: 'Commit', rows };
}

const cards = (rows) =>
  rows.map((instance) => html`<${VmCard} key=${instanceKey(instance)} instance=${instance} />`);
/// Omits the instance if it is among `listed`.
function NewestInstance({ vm, listed }) {
  const { rows } = useQuery('vms', { vm, limit: 1 }, { isImmutable: true, isLookup: true });
  return cards(rows.filter((row) => !listed.map(instanceKey).includes(instanceKey(row))));
}

/// Finds the instances of the VM that `text` identifies or whose node it is, and the `names` that
/// contain `text`.
function useVmSearch(text) {
  const [, domid] = new RegExp(`^${domainsPath}/(\\d+)(/|$)`).exec(text) ?? [];
  const mayBeName = !text.startsWith('/') && !/^#\d+$/.test(text);
  const vm = domid ? `dom${domid}` : mayBeName && text;
  const exact = useQuery(vm ? 'vms' : null, { vm, limit: maxInstances }, { mayBeInvalid: true });
  const { names, isComplete } = useMatchingNames(text, maxNames + 1, mayBeName);
  return vm && { ...exact, names, isComplete: (isComplete || !mayBeName) && exact.isComplete };
}

const VmResults = ({ rows, names }) => html`
  <section>
    <h2>VMs</h2>
    ${cards(rows)}
    ${
      rows.length === maxInstances &&
      html`<p class="placeholder">Only the newest ${maxInstances} instances are listed.</p>`
    }
    ${names
      .slice(0, maxNames)
      .map(({ vm_label: vm }) => html`<${NewestInstance} key=${vm} vm=${vm} listed=${rows} />`)}
    ${
      names.length > maxNames &&
      html`<p class="placeholder">More VMs match. Enter more of the name.</p>`
    }
  </section>
`;

/// Shows the sections that have matches, followed by the state of the searches.
function Results({ text, route }) {
  const [first, second, third] = searchesFor(text);
  const vms = useVmSearch(text);
  const changes = [
    useCommitSearch(text.toLowerCase(), route),
    useSearch(first, route),
    useSearch(second, route),
    useSearch(third, route),
  ].filter(Boolean);
  const all = vms ? [vms, ...changes] : changes;
  const hasVms = vms && vms.rows.length + vms.names.length > 0;
  const isEmpty = !hasVms && changes.every(({ rows }) => rows.length === 0);
  const isComplete = all.every((result) => result.isComplete);
  return html`
    ${hasVms && html`<${VmResults} ...${vms} />`}
    ${changes.map((result) => html`<${ChangeResults} ...${result} route=${route} />`)}
    ${!isComplete && html`<${Placeholder} />`}
    ${
      isComplete &&
      isEmpty &&
      html`<${Placeholder} query=${changes.at(-1)} emptyText="No matches." />`
    }
  `;
}

export function Search({ route }) {
  const text = route.fields.q;
  if (text) return html`<div class="view search"><${Results} text=${text} route=${route} /></div>`;
  return html`
    <div class="view search">
      <p class="placeholder">
        Search for a VM, path, node name, command, process ID, value, change (#86) or commit ID.
      </p>
    </div>
  `;
}
