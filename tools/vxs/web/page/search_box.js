// The search box, which suggests VM names while the user types.
import { useQuery } from './client.js';
import { html, useState } from './preact.js';
import { navigate, routeUrl } from './route.js';

/// Returns {names, isComplete}: the rows of `vxs vms --names` that contain `text`, ignoring case.
/// Names that start with it come first.
export function useMatchingNames(text, count, isEnabled = true) {
  const { rows, isComplete } = useQuery(
    isEnabled ? 'vms' : null,
    { names: 1, limit: 50_000 },
    { isImmutable: true, isLookup: true },
  );
  const position = ({ vm }) => vm.toLowerCase().indexOf(text.toLowerCase());
  const matches = text === '' ? [] : rows.filter((row) => position(row) >= 0);
  const rank = (row) => (row.vm === text ? 0 : position(row) === 0 ? 1 : 2);
  return { names: matches.sort((a, b) => rank(a) - rank(b)).slice(0, count), isComplete };
}

export function SearchBox({ initialText }) {
  const [text, setText] = useState(initialText);
  const [hasFocus, setFocus] = useState(false);
  const [selected, setSelected] = useState(-1);
  const { names } = useMatchingNames(text.trim(), 8, hasFocus);
  const open = (url) => {
    navigate(url);
    document.activeElement.blur();
  };
  // A name alone may be a domid, or no valid argument.
  const openVm = ({ vm_label: vm }) => {
    setText('');
    open(routeUrl('timeline', { vm }));
  };
  const onSubmit = (event) => {
    event.preventDefault();
    const q = event.target.elements.q.value.trim();
    if (names[selected]) openVm(names[selected]);
    else open(routeUrl('search', { q, change: /^#(\d+)$/.exec(q)?.[1] }));
  };
  const onKeyDown = (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (!step) return;
    event.preventDefault();
    setSelected(Math.min(Math.max(selected + step, -1), names.length - 1));
  };
  const onInput = (event) => {
    setText(event.target.value);
    setSelected(-1);
  };
  // A click on a suggestion must not take the focus from the box, which would remove the list.
  return html`
    <form role="search" onSubmit=${onSubmit}>
      <input id="search" name="q" value=${text} placeholder="Search VMs, paths, values  ( / )"
        aria-label="Search" spellcheck=${false} autocomplete="off" role="combobox"
        aria-controls="suggestions" aria-expanded=${names.length > 0}
        aria-activedescendant=${names[selected] && `suggestion-${selected}`} onInput=${onInput}
        onKeyDown=${onKeyDown} onFocus=${() => setFocus(true)} onBlur=${() => setFocus(false)} />
      ${
        names.length > 0 &&
        html`
          <ul id="suggestions" role="listbox" aria-label="VMs"
            onMouseDown=${(event) => event.preventDefault()}>
            ${names.map(
              (name, i) => html`
                <li id=${`suggestion-${i}`} role="option" aria-selected=${i === selected}
                  onClick=${() => openVm(name)}>
                  ${name.vm}
                </li>
              `,
            )}
          </ul>
        `
      }
    </form>
  `;
}
