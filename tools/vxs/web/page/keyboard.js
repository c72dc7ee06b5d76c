// Keyboard navigation. List rows are links with a data-row attribute. The arrow keys, j and k move
// the focus between rows, Enter opens a row, and Esc closes the side panel.
import { useEffect, useLayoutEffect, useRef } from './preact.js';

/// Each is [keys, description, the control that it operates if that is optional].
export const shortcuts = [
  ['/', 'Search', 'search'],
  ['1 … 9', 'Switch view, in the order of the tabs'],
  ['↓ ↑ or j k', 'Next or previous row'],
  ['Enter', 'Open the selected row'],
  ['PgDn PgUp', 'Scroll the panel'],
  ['Esc', 'Close the menu, dialog or panel'],
  ['n p', 'Transactions: select the next or previous transaction or race'],
  ['+ − 0', 'Charts: zoom in, zoom out, reset'],
  ['← →', 'Charts: pan'],
  ['← →', 'Tree slider: step. Log histogram: move, or select with Shift', 'range'],
  ['?', 'Show keyboard shortcuts'],
];

const viewRows = () => [...document.querySelectorAll('.view [data-row]')];

/// Moves within an open menu, or else within the view. Starts at the open or first visible row.
function moveFocus(delta) {
  const menu = document.querySelector('.menu[open]');
  const rows = menu ? [...menu.querySelectorAll('a[href]')] : viewRows();
  const focused = rows.indexOf(document.activeElement);
  const current = focused >= 0 ? focused : rows.findIndex((row) => row.closest('.open'));
  const { top, bottom } = (
    menu?.lastChild ?? document.querySelector('main')
  ).getBoundingClientRect();
  const isVisible = (row) => {
    const box = row.getBoundingClientRect();
    return box.top >= top && box.bottom <= bottom;
  };
  const next =
    current >= 0
      ? current + delta
      : delta > 0
        ? rows.findIndex(isVisible)
        : rows.findLastIndex(isVisible);
  const row = rows[Math.min(Math.max(next, 0), rows.length - 1)];
  row?.focus({ preventScroll: true });
  row?.scrollIntoView({ block: 'nearest' });
}

/// Focuses the row that links to `url`, or else `opener`. The view may need some frames to
/// replace its rows.
function restoreFocus(url, opener, frames = 10) {
  requestAnimationFrame(() => {
    if (document.activeElement !== document.body) return;
    const row = viewRows().find((each) => each.getAttribute('href') === url);
    const target = row ?? (opener.isConnected && opener !== document.body ? opener : null);
    if (target) target.focus({ preventScroll: true });
    else if (frames > 0) restoreFocus(url, opener, frames - 1);
  });
}

/// Returns the ref for a panel. The panel takes the focus when a link opens something in it, so
/// that keys scroll it, and returns the focus when it closes.
export function usePanelFocus() {
  const element = useRef();
  useLayoutEffect(() => {
    const panel = element.current;
    let opener = document.activeElement;
    let url = location.hash;
    const take = () => {
      const { activeElement: focused } = document;
      if (!panel.isConnected || panel.nextElementSibling) return; // Another panel is on top.
      url = location.hash;
      if (panel.contains(focused) || focused.matches('input, select, .steppers a')) return;
      if (focused !== document.body) opener = focused;
      panel.focus({ preventScroll: true });
    };
    take();
    // The timer runs after the page has rendered the new URL.
    const onNavigation = () => setTimeout(take);
    addEventListener('hashchange', onNavigation);
    return () => {
      removeEventListener('hashchange', onNavigation);
      restoreFocus(url, opener);
    };
  }, []);
  return element;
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
        if (event.target.matches('input')) event.target.blur();
        if (menu) {
          menu.open = false;
          menu.firstChild.focus();
        } else if (!toggleHelp(false) && !wasTyping) {
          [...document.querySelectorAll('aside .close')].at(-1)?.click();
        }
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
