// The Search view. Matches one search term against VMs, paths, commands, process IDs and values.
import { ChangeList, revisionOf } from './changes.js';
import { useQuery } from './client.js';
import { html, useEffect } from './preact.js';
import { routeUrl, urlWith } from './route.js';
import { useMatchingNames } from './search_box.js';
import { instanceKey, VmCard } from './vms.js';
import { Expired, Placeholder } from './widgets.js';

const maxNames = 10;

function ChangeResults({ title, query, route }) {
  const { since, until } = route.fields;
  const { rows, expired, error, isComplete } = useQuery('log', {
    since,
    until,
    ...query,
    limit: 10,
  });
  return html`
    <section>
      <h2>${title} ${rows.length > 0 && html`<a href=${routeUrl('log', query)}>Show all</a>`}</h2>
      ${
        rows.length === 0 &&
        html`
          <${Placeholder} error=${error?.status === 400 ? null : error} isComplete=${isComplete}
            emptyText="No matches." />
        `
      }
      <${ChangeList} rows=${rows} route=${route} />
      <${Expired} ranges=${expired} />
    </section>
  `;
}

/// Opens the commit whose ID starts with `id`, if there is one.
function CommitResult({ id, route }) {
  const { rows } = useQuery('show', { commit: id }, { isImmutable: true });
  // A number may also have been read as a sequence number.
  const matches = rows.filter((row) => row.commit?.startsWith(id));
  const change = matches[0] && revisionOf(matches[0]);
  useEffect(() => {
    if (change && !route.fields.change) location.replace(urlWith({ change }));
  }, [change]);
  return (
    change &&
    html`<section><h2>Commit</h2><${ChangeList} rows=${matches} route=${route} /></section>`
  );
}

const cards = (rows) =>
  rows.map((instance) => html`<${VmCard} key=${instanceKey(instance)} instance=${instance} />`);
const NewestInstance = ({ vm }) =>
  cards(useQuery('vms', { vm, limit: 1 }, { isImmutable: true }).rows);

/// Lists every instance of the VM that `text` identifies, and the newest instance of each VM whose
/// name contains it.
function VmResults({ text }) {
  const exact = useQuery('vms', { vm: text, limit: 20 });
  const { names, isComplete } = useMatchingNames(text, maxNames + 1);
  return html`
    <section>
      <h2>VMs</h2>
      ${
        exact.rows.length + names.length === 0 &&
        html`
          <${Placeholder} error=${exact.error} isComplete=${isComplete && exact.isComplete}
            emptyText="No matches." />
        `
      }
      ${cards(exact.rows)}
      ${names
        .slice(0, maxNames)
        .filter((name) => name !== text)
        .map((name) => html`<${NewestInstance} key=${name} vm=${name} />`)}
      ${
        names.length > maxNames &&
        html`<p class="placeholder">More VMs match. Enter more of the name.</p>`
      }
    </section>
  `;
}

export function Search({ route }) {
  const text = route.fields.q ?? '';
  if (text === '')
    return html`
      <div class="view search">
        <p class="placeholder">
          Search for a VM, path, node name, command, process ID, value, change (#86) or commit ID.
        </p>
      </div>
    `;
  if (/^#\d+$/.test(text)) {
    return html`
      <div class="view search">
        <${ChangeResults} title=${`Changes up to ${text}`}
          query=${{ graph: 1, since: '', until: text.slice(1) }} route=${route} />
      </div>
    `;
  }
  const isPath = text.startsWith('/') || text.includes(':');
  return html`
    <div class="view search">
      ${
        /^[\da-f]{7,40}$/i.test(text) &&
        html`<${CommitResult} id=${text.toLowerCase()} route=${route} />`
      }
      ${
        isPath &&
        html`
          <${ChangeResults} title="Changes at or below this path" query=${{ path: text, graph: 1 }}
            route=${route} />
        `
      }
      ${!text.startsWith('/') && html`<${VmResults} text=${text} />`}
      ${
        !isPath &&
        html`
          <${ChangeResults} title="Changes by this VM or command" query=${{ by: text, graph: 1 }}
            route=${route} />
        `
      }
      ${
        !isPath &&
        !text.includes('/') &&
        html`
          <${ChangeResults} title="Nodes created with this name"
            query=${{ path: `/**/${text}`, op: 'create' }} route=${route} />
        `
      }
      ${
        !isPath &&
        text.includes('/') &&
        html`
          <${ChangeResults} title="Changes to paths containing these components"
            query=${{ path: `/**/${text}/**` }} route=${route} />
        `
      }
      <${ChangeResults} title="Values containing this text" query=${{ value: text }}
        route=${route} />
    </div>
  `;
}
