/**
 * Defers rendering while a control is pressed. A click needs the same element under the pointer from press to release,
 * and live data can move, replace or repurpose that element at any time.
 */
import { options } from 'preact';

/** Dragging a scrollbar needs renders, and the popup of a `select` reports no release. */
const CONTROLS = 'a, button, summary, [role=treeitem], label:not(:has(select))';

export function deferRendersWhilePressed(): void {
  let isPressed = false;
  let deferredRender: (() => void) | undefined;
  options.debounceRendering = (render) =>
    queueMicrotask(() => {
      if (isPressed) deferredRender = render;
      else render();
    });
  const release = (): void => {
    const render = deferredRender;
    [isPressed, deferredRender] = [false, undefined];
    render?.();
  };
  addEventListener('pointerdown', ({ button, target }) => {
    if (button === 0 && (target as Element).closest(CONTROLS) !== null) isPressed = true;
  });
  for (const type of ['click', 'pointercancel', 'contextmenu', 'blur']) addEventListener(type, release);
  // If there is a click, it follows in the same task.
  addEventListener('pointerup', () => setTimeout(release));
}
