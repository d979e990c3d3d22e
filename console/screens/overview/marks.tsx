/** Compact view of all instances, one column per service. Used on phones, where there is no room for the wires. */
import type { JSX } from 'preact';
import { countTicks, services } from '../../fleet/services.ts';

/** Maximum number of columns that remain legible on a phone. */
const COLUMNS_MAX = 60;
const COLUMN_WIDTH = 8;
const MARK_HEIGHT = 7;
/** Maximum number of marks per column. */
const MARKS_MAX = 10;

export function Marks(): JSX.Element | null {
  const all = services.value;
  if (all.length === 0 || all.length > COLUMNS_MAX) return null;
  const highest = Math.min(MARKS_MAX, Math.max(...all.map(({ total }) => total)));
  const height = highest * MARK_HEIGHT + 6;
  const width = Math.max(all.length, 40) * COLUMN_WIDTH;
  return (
    <svg class="sky" viewBox={`0 0 ${width} ${height}`} aria-hidden="true">
      {all.map((service, i) => {
        const { passing, failing, off } = countTicks(service);
        const kinds = Object.entries({ x: failing, off, ok: passing }).flatMap(([kind, n]) =>
          Array<string>(Math.min(n, MARKS_MAX)).fill(kind),
        );
        return kinds
          .slice(0, MARKS_MAX)
          .map((kind, j) => (
            <path
              key={`${service.name} ${j}`}
              class={kind}
              d={`M${i * COLUMN_WIDTH + 1} ${height - 3 - j * MARK_HEIGHT}h5`}
            />
          ));
      })}
    </svg>
  );
}
