// The graph of the Log view. The leftmost line is `main`. A transaction that overlapped other
// changes, or that failed, is a branch from its start to its end.
import { html } from './preact.js';
import { collisionsOf, firstOverlap, isAttempt, kindOf } from './races.js';

const maxBranches = 8;
const columnWidth = 11;
const x = (column) => 6 + column * columnWidth;

/// Lays out `rows`, which are ordered newest first. Returns {cells, width}: the properties of a
/// GraphCell for each row, and the width in pixels. Paths are two units high, with the node at 1.
export function layOutGraph(rows) {
  const oldestFirst = [...rows].reverse();
  const last = rows.length - 1;
  const causes = new Map(
    rows.flatMap((row) => collisionsOf(row).map(({ seq }) => [seq ?? NaN, kindOf(row)])),
  );
  const cells = rows.map((row) => ({
    column: 0,
    kind: kindOf(row),
    causeOf: causes.get(row.seq),
    paths: [],
  }));
  const busyUntil = []; // The last row that each branch column occupies.
  rows.forEach((row, top) => {
    const bottom = last - firstOverlap(oldestFirst, last - top);
    if (bottom === top && !isAttempt(row)) return;
    const free = busyUntil.findIndex((end) => end < top);
    const column = 1 + (free < 0 ? busyUntil.length : free);
    const at = x(column);
    const draw = (i, d) => cells[i].paths.push({ d, kind: cells[top].kind });
    if (isAttempt(row)) cells[top].column = column;
    else draw(top, `M${x(0)} 1Q${at} 1 ${at} 2`);
    if (column > maxBranches) return; // Only the end of the branch is drawn.
    busyUntil[column - 1] = bottom;
    for (let i = isAttempt(row) ? top : top + 1; i <= bottom; ++i) {
      // A branch that reaches the last row may have started before rows that are not loaded.
      draw(
        i,
        `M${at} ${i === top ? 1 : 0}${i < bottom || i === last ? 'V2' : `V1Q${at} 1.9 ${x(0)} 2`}`,
      );
    }
  });
  return { cells, width: x(busyUntil.length + 1) + 6 };
}

/// The text of the row carries the same information, so the cell is hidden from screen readers.
export const GraphCell = ({ column, kind, causeOf, paths }) => html`
  <i class="graph" aria-hidden="true">
    <svg viewBox="0 0 1 2" preserveAspectRatio="none">
      <path d=${`M${x(0)} 0V2`} />
      ${paths.map((path) => html`<path class=${`branch is-${path.kind}`} d=${path.d} />`)}
    </svg>
    <i class=${`${column > 0 ? 'cross' : 'dot'} is-${causeOf ?? kind}`}
      style=${{ left: `${x(column)}px` }} />
  </i>
`;
