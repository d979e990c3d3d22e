/** Renders a long list in batches as the user scrolls toward the end. Rendered items stay in place. */
import type { ComponentChildren, JSX, RefObject } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';

export interface IncrementalListProps<T> {
  readonly all: readonly T[];
  /** Items per batch. */
  readonly size: number;
  readonly renderChunk: (entries: readonly T[], at: number) => ComponentChildren;
  /** Tag of the end-of-list sentinel. Inside a table, it must be a table section. */
  readonly end?: 'div' | 'tbody';
}

export function IncrementalList<T>({ all, size, renderChunk, end: End = 'div' }: IncrementalListProps<T>): JSX.Element {
  const [batchCount, setBatchCount] = useState(1);
  const end = useRef<HTMLElement>(null);
  const isComplete = batchCount * size >= all.length;
  useEffect(() => {
    if (isComplete) return;
    // A new observer immediately reports whether the sentinel is still visible.
    const observer = new IntersectionObserver((entries) => {
      if (entries.some(({ isIntersecting }) => isIntersecting)) setBatchCount(batchCount + 1);
    });
    observer.observe(end.current!);
    return () => observer.disconnect();
  }, [batchCount, isComplete]);
  const rendered = [];
  for (let at = 0; at < Math.min(batchCount * size, all.length); at += size)
    rendered.push(renderChunk(all.slice(at, at + size), at));
  return (
    <>
      {rendered}
      <End ref={end as RefObject<HTMLDivElement & HTMLTableSectionElement>} />
    </>
  );
}
