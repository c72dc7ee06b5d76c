// Keyboard navigation. List rows are links with a data-row attribute. The arrow keys, j and k move
// the focus between rows, Enter opens a row, and Esc closes the side panel.
import { useEffect } from './preact.js';

export const shortcuts = [
  ['/', 'Search'],
  ['1 … 7', 'Switch view: Timeline, Log, Tree, Compare, Transactions, Writers, Hosts'],
  ['↓ ↑ or j k', 'Next or previous row'],
  ['Enter', 'Open the selected row'],
  ['Esc', 'Close the menu, dialog or panel'],
  ['n p', 'Transactions: select the next or previous transaction or race'],
  ['+ − 0', 'Charts: zoom in, zoom out, reset'],
  ['← →', 'Charts: pan. Tree slider: step. Log histogram: move, or select with Shift'],
  ['?', 'Show keyboard shortcuts'],
];

function moveFocus(delta) {
  const rows = [...document.querySelectorAll('.view [data-row]')];
  const focused = rows.indexOf(document.activeElement);
  const open = rows.findIndex((row) => row.closest('.open'));
  const next =
    focused >= 0 ? focused + delta : open >= 0 ? open + delta : delta > 0 ? 0 : rows.length - 1;
  const row = rows[Math.min(Math.max(next, 0), rows.length - 1)];
  row?.focus({ preventScroll: true });
  row?.scrollIntoView({ block: 'nearest' });
}

/// Installs the global shortcuts. `toggleHelp(true)` must toggle the help dialog and
/// `toggleHelp(false)` must close it; both return whether it was open.
export function useKeyboardShortcuts(toggleHelp) {
  useEffect(() => {
    const onKeyDown = (event) => {
      if (event.ctrlKey || event.metaKey || event.altKey) return;
      if (event.key === 'Escape') {
        const menu = document.querySelector('.menu[open]');
        const wasTyping = event.target.matches('#search');
        document.activeElement.blur();
        if (menu) menu.open = false;
        else if (!toggleHelp(false) && !wasTyping)
          [...document.querySelectorAll('aside .close')].at(-1)?.click();
        return;
      }
      if (event.target.matches('input, select, textarea')) return;
      const actions = {
        '/': () => {
          document.querySelector('#search').focus();
          document.querySelector('#search').select();
        },
        '?': () => toggleHelp(true),
        ArrowDown: () => moveFocus(1),
        ArrowUp: () => moveFocus(-1),
        j: () => moveFocus(1),
        k: () => moveFocus(-1),
      };
      const view =
        /^[1-9]$/.test(event.key) && document.querySelectorAll('#views a')[event.key - 1];
      const action = view ? () => view.click() : actions[event.key];
      if (!action) return;
      event.preventDefault();
      action();
    };
    addEventListener('keydown', onKeyDown);
    return () => removeEventListener('keydown', onKeyDown);
  }, []);
}
