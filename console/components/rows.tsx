/** A virtualized list that renders only the visible rows. All rows have the same height. */
import type { ComponentChildren, JSX, RefObject } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';

/** Extra rows rendered above and below the viewport. */
const OVERSCAN_ROWS = 6;

const narrowScreenQuery = matchMedia('(max-width: 820px)');

/** Returns the row height in pixels. Rows are taller on narrow screens, for touch input. */
export function useRowHeight(wide: number, touch = 44): number {
  const [isNarrow, setIsNarrow] = useState(narrowScreenQuery.matches);
  useLayoutEffect(() => {
    const update = () => setIsNarrow(narrowScreenQuery.matches);
    narrowScreenQuery.addEventListener('change', update);
    return () => narrowScreenQuery.removeEventListener('change', update);
  }, []);
  return isNarrow ? touch : wide;
}

export interface RowsProps {
  /** The element that scrolls. */
  readonly scroller: RefObject<HTMLElement | null>;
  readonly count: number;
  readonly height: number;
  readonly row: (index: number) => ComponentChildren;
}

export function VirtualRows({ scroller, count, height, row }: RowsProps): JSX.Element {
  const [view, setView] = useState({ top: 0, height: 0 });
  useLayoutEffect(() => {
    const element = scroller.current!;
    const update = () => setView({ top: element.scrollTop, height: element.clientHeight });
    update();
    const observer = new ResizeObserver(update);
    observer.observe(element);
    element.addEventListener('scroll', update, { passive: true });
    return () => {
      observer.disconnect();
      element.removeEventListener('scroll', update);
    };
  }, [scroller]);
  const first = Math.max(0, Math.floor(view.top / height) - OVERSCAN_ROWS);
  const last = Math.min(count, Math.ceil((view.top + view.height) / height) + OVERSCAN_ROWS);
  const rows = [];
  for (let i = first; i < last; i++) rows.push(row(i));
  return (
    <div role="presentation" style={{ height: `${count * height}px`, paddingTop: `${first * height}px` }}>
      {rows}
    </div>
  );
}

/** Scrolls the minimum distance needed to bring row `index` into view. */
export function scrollRowIntoView(element: HTMLElement, index: number, height: number): void {
  const top = index * height;
  if (top < element.scrollTop) element.scrollTop = top;
  else if (top + height > element.scrollTop + element.clientHeight)
    element.scrollTop = top + height - element.clientHeight;
}
