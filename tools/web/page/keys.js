// The page without a mouse. Lines of lists are links with data-row: arrows, j and k go from one to the next,
// Enter opens one, Esc closes what is beside it.
import { useEffect } from './preact.js';

export const help = [
  ['/', 'Search'],
  ['1 … 6', 'Switch view: Timeline, Log, Tree, Conflicts, Writers, Hosts'],
  ['↓ ↑ or j k', 'Next or previous row'],
  ['Enter', 'Open the selected row'],
  ['Esc', 'Close the panel or dialog'],
  ['+ − 0', 'Timeline: zoom in, zoom out, reset'],
  ['← →', 'Timeline: pan left or right'],
  ['?', 'Show keyboard shortcuts'],
];

function step(by) {
  const rows = [...document.querySelectorAll('.view [data-row]')];
  const at = rows.indexOf(document.activeElement);
  const open = rows.findIndex((row) => row.closest('.open'));
  const next = at >= 0 ? at + by : open >= 0 ? open + by : by > 0 ? 0 : rows.length - 1;
  const row = rows[Math.min(Math.max(next, 0), rows.length - 1)];
  row?.focus({ preventScroll: true });
  row?.scrollIntoView({ block: 'nearest' });
}

/// `toggleHelp` opens or closes the list above.
export function useKeys(toggleHelp) {
  useEffect(() => {
    const press = (event) => {
      if (event.ctrlKey || event.metaKey || event.altKey) return;
      if (event.key === 'Escape') {
        document.activeElement.blur();
        if (!toggleHelp(false)) [...document.querySelectorAll('aside .close')].at(-1)?.click();
        return;
      }
      if (event.target.matches('input, select, textarea')) return;
      const actions = {
        '/': () => document.querySelector('#search').focus(),
        '?': () => toggleHelp(true),
        ArrowDown: () => step(1),
        ArrowUp: () => step(-1),
        j: () => step(1),
        k: () => step(-1),
      };
      const view = /^[1-9]$/.test(event.key) && document.querySelectorAll('#views a')[event.key - 1];
      const action = view ? () => view.click() : actions[event.key];
      if (!action) return;
      event.preventDefault();
      action();
    };
    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, []);
}
