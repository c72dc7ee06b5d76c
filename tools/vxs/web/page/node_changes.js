// Lists the nodes that differ between two trees, for a change and for a comparison.
import { html, useMemo, useState } from './preact.js';
import { classes, collator, MoreButton, Permissions, Value } from './widgets.js';
import { isErrorValue, parseDevicePath } from './xen.js';

const pageSize = 500;

const directoryOf = ({ path }) => path.slice(0, path.lastIndexOf('/') + 1);

function groupByDirectory(changes) {
  const groups = new Map(changes.map((change) => [directoryOf(change), []]));
  for (const change of changes) groups.get(directoryOf(change)).push(change);
  return [...groups.keys()].sort(collator.compare).flatMap((directory) => groups.get(directory));
}

/// `previous` is the change above it in the same directory, if there is one.
function NodeChange({ change, previous, href }) {
  const {
    path,
    old_value: before,
    new_value: after,
    old_permissions: oldPermissions,
    new_permissions: newPermissions,
  } = change;
  const directory = directoryOf(change);
  const { disk } = parseDevicePath(path);
  const hasNewPermissions = oldPermissions && newPermissions && oldPermissions !== newPermissions;
  // New nodes in one directory usually have the same permissions, so show them once.
  const showsPermissions =
    hasNewPermissions || (!oldPermissions && newPermissions !== previous?.new_permissions);
  return html`
    ${
      !previous &&
      html`
        <li class="directory">${directory} ${disk && html`<span class="tag">${disk}</span>`}</li>
      `
    }
    <li>
      <a data-row href=${href} title=${path}>${path.slice(directory.length) || '/'}</a>
      <div>
        ${
          before !== null &&
          before !== after &&
          html`<del><${Value} path=${path} value=${before} other=${after} /></del>`
        }
        ${
          after !== null &&
          before !== after &&
          html`
            <ins class=${classes(isErrorValue(path, after) && 'error')}>
              <${Value} path=${path} value=${after} other=${before} />
            </ins>
          `
        }
        ${
          showsPermissions &&
          ![null, 'unknown'].includes(newPermissions) &&
          html`
            <small class="permissions">
              ${hasNewPermissions && html`<${Permissions} text=${oldPermissions} /> → `}
              <${Permissions} text=${newPermissions} />
            </small>
          `
        }
      </div>
    </li>
  `;
}

/// Shows a page at a time, grouped by directory unless `isOrdered` is set. `linkTo(change)` returns
/// the URL for a node; without it, nodes are not links.
export function NodeChanges({ changes, linkTo, isOrdered }) {
  const [count, setCount] = useState(pageSize);
  const sorted = useMemo(() => (isOrdered ? changes : groupByDirectory(changes)), [changes]);
  const previousOf = (change, i) =>
    i > 0 && directoryOf(sorted[i - 1]) === directoryOf(change) ? sorted[i - 1] : null;
  return html`
    <ul class="nodes">
      ${sorted.slice(0, count).map(
        (change, i) => html`
          <${NodeChange} change=${change} previous=${previousOf(change, i)}
            href=${linkTo?.(change)} />
        `,
      )}
    </ul>
    <${MoreButton} shown=${count} total=${sorted.length} step=${pageSize} setCount=${setCount} />
  `;
}
