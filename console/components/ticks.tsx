/** One mark per instance: filled for healthy, hollow for out of service, red for unhealthy. */
import type { JSX } from 'preact';

export interface TicksProps {
  readonly passing: number;
  /** Drained, in maintenance, or starting. */
  readonly off?: number;
  readonly failing?: number;
}

const TICK_SPACING = 8;
/** Larger counts are scaled down proportionally. */
const MARKS_MAX = 40;

export function Ticks({ passing, off = 0, failing = 0 }: TicksProps): JSX.Element {
  const all = passing + off + failing;
  const scale = Math.min(1, MARKS_MAX / all);
  // Round up, so that any state that needs attention keeps at least one mark.
  const [hollow, red] = [Math.ceil(off * scale), Math.ceil(failing * scale)];
  const filled = passing === 0 ? 0 : Math.max(1, Math.round(all * scale) - hollow - red);
  const line = (from: number, n: number) =>
    Array.from({ length: n }, (_, i) => `M${(from + i) * TICK_SPACING + 1} 3.5h5`).join('');
  return (
    <svg
      class="ticks"
      width={(filled + hollow + red) * TICK_SPACING}
      height="7"
      role="img"
      aria-label={`${passing}/${all}`}
    >
      <path d={line(0, filled)} />
      {Array.from({ length: hollow }, (_, i) => (
        <rect key={i} class="off" x={(filled + i) * TICK_SPACING + 1.5} y="1.5" width="4" height="4" />
      ))}
      <path class="x" d={line(filled + hollow, red)} />
    </svg>
  );
}
