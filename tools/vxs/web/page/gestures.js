// Measuring, zooming and panning of charts.
import { useLayoutEffect, useRef, useState } from './preact.js';

/// Tracks the size of the element in a ref. The element may appear in a later render.
export function useSize(element) {
  const [size, setSize] = useState({ width: 800, height: 400 });
  useLayoutEffect(() => {
    const target = element.current;
    if (!target) return undefined;
    const update = () => {
      const { clientWidth: width, clientHeight: height } = target;
      if (width !== size.width || height !== size.height) setSize({ width, height });
    };
    update();
    // Rendering during the notification could resize the element again, which is an error.
    let frame;
    const observer = new ResizeObserver(() => (frame = requestAnimationFrame(update)));
    observer.observe(target);
    return () => {
      observer.disconnect();
      cancelAnimationFrame(frame);
    };
  });
  return size;
}

/// Calls `actions[key]` for each key that is pressed outside a form field.
export function useKeys(actions) {
  useLayoutEffect(() => {
    const onKeyDown = (event) => {
      if (
        !event.target.matches('input, select') &&
        !event.ctrlKey &&
        !event.metaKey &&
        !event.altKey
      )
        actions[event.key]?.();
    };
    addEventListener('keydown', onKeyDown);
    return () => removeEventListener('keydown', onKeyDown);
  });
}

/// Returns the event handlers for an element whose plot is `width` pixels wide and starts `margin`
/// pixels from its left edge. Ctrl+wheel, + and - zoom. Dragging, Shift+wheel and the arrow keys
/// pan.
export function useGestures({ zoom, pan, reset }, width, margin) {
  useKeys({
    '+': () => zoom(0.5),
    '=': () => zoom(0.5),
    '-': () => zoom(2),
    0: reset,
    ArrowLeft: () => pan(-0.25),
    ArrowRight: () => pan(0.25),
  });
  const drag = useRef(null);
  return {
    onWheel(event) {
      if (!event.ctrlKey && !event.metaKey && !event.shiftKey) return;
      event.preventDefault();
      if (event.shiftKey) pan((event.deltaY || event.deltaX) / 1000);
      else
        zoom(
          event.deltaY > 0 ? 1.25 : 0.8,
          Math.min(
            1,
            Math.max(
              0,
              (event.clientX - event.currentTarget.getBoundingClientRect().left - margin) / width,
            ),
          ),
        );
    },
    onPointerDown: (event) => (drag.current = { x: event.clientX, pan }),
    onPointerMove(event) {
      if (event.buttons !== 1 || !drag.current) return;
      const distance = drag.current.x - event.clientX;
      if (Math.abs(distance) < 4 && !event.currentTarget.hasPointerCapture(event.pointerId)) return;
      // This also keeps the click from the lane.
      event.currentTarget.setPointerCapture(event.pointerId);
      drag.current.pan(distance / width);
    },
    onPointerUp: () => (drag.current = null),
    onDragStart: (event) => event.preventDefault(),
  };
}
