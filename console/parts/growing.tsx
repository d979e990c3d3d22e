/** Renders a long list in batches as the user scrolls toward the end. Rendered items stay in place. */
import type { ComponentChildren, JSX, RefObject } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';

export interface GrowingProps<T> {
  readonly all: readonly T[];
  /** Items per batch. */
  readonly size: number;
  readonly piece: (entries: readonly T[], at: number) => ComponentChildren;
  /** Tag of the end-of-list sentinel. Inside a table, it must be a table section. */
  readonly end?: 'div' | 'tbody';
}

export function Growing<T>({ all, size, piece, end: End = 'div' }: GrowingProps<T>): JSX.Element {
  const [pieces, setPieces] = useState(1);
  const end = useRef<HTMLElement>(null);
  const isWhole = pieces * size >= all.length;
  useEffect(() => {
    if (isWhole) return;
    // A new observer immediately reports whether the sentinel is still visible.
    const observer = new IntersectionObserver((entries) => {
      if (entries.some(({ isIntersecting }) => isIntersecting)) setPieces(pieces + 1);
    });
    observer.observe(end.current!);
    return () => observer.disconnect();
  }, [pieces, isWhole]);
  const drawn = [];
  for (let at = 0; at < Math.min(pieces * size, all.length); at += size)
    drawn.push(piece(all.slice(at, at + size), at));
  return (
    <>
      {drawn}
      <End ref={end as RefObject<HTMLDivElement & HTMLTableSectionElement>} />
    </>
  );
}
