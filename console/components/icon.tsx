import type { JSX } from 'preact';

/** Icon paths on a 12x12 grid. */
const SHAPES = {
  open: 'M2.5 4.5L6 8l3.5-3.5',
  shut: 'M4.5 2.5L8 6l-3.5 3.5',
  back: 'M7.5 2.5L4 6l3.5 3.5',
  check: 'M1.5 6.5l3 3 6-7',
  fail: 'M2 2l8 8M10 2l-8 8',
  drain: 'M10.5 6a4.5 4.5 0 1 1-9 0a4.5 4.5 0 0 1 9 0M6 3.5v5M4 6.7l2 2 2-2',
  pause: 'M4 2v8M8 2v8',
  wait: 'M10.5 6a4.5 4.5 0 1 1-9 0a4.5 4.5 0 0 1 9 0M6 3.3V6l1.8 1.2',
  broken: 'M1.5 6a4.5 4.5 0 0 1 8-2.8M10.5 6a4.5 4.5 0 0 1-8 2.8M9.8.8v2.6H7.2M2.2 11.2V8.6h2.6',
  start: 'M6 1.5a4.5 4.5 0 1 0 4.5 4.5M6 3.5V6h2',
  undo: 'M2 5h5.5a2.5 2.5 0 0 1 0 5H5M4.5 2.5L2 5l2.5 2.5',
  edit: 'M2 10l.5-2.5 6-6 2 2-6 6z',
  minus: 'M1 6h10',
  behind: 'M1 4h10M1 8.5h5',
} as const;

export type Shape = keyof typeof SHAPES;

export function Icon({ shape }: { shape: Shape }): JSX.Element {
  return (
    <svg class="icon" viewBox="0 0 12 12" aria-hidden="true">
      <path d={SHAPES[shape]} />
    </svg>
  );
}
