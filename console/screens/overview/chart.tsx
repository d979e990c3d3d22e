/** Monochrome chart of two series over the last 15 minutes, each labeled with its latest value. */
import type { JSX } from 'preact';
import { formatNumber, formatTime, t } from '../../text/text.ts';

interface Series {
  readonly name: string;
  readonly values: readonly (number | null)[];
}

const SAMPLES = 180;
const SAMPLE_MS = 5000;
/** Minimum distance between the two labels, as a fraction of the chart height. */
const LABEL_GAP = 0.24;

export interface ChartProps {
  readonly title: string;
  readonly unit: string;
  /** Lower bound for the top of the y-axis, so that small differences look small. */
  readonly minAxisTop: number;
  readonly one: Series;
  readonly two: Series;
}

export function Chart({ title, unit, minAxisTop, one, two }: ChartProps): JSX.Element {
  const top = roundUp(Math.max(minAxisTop, ...[...one.values, ...two.values].map((value) => value ?? 0)));
  const now = Date.now();
  const times = [SAMPLES, (SAMPLES * 2) / 3, SAMPLES / 3, 0].map((ago) =>
    formatTime(now - ago * SAMPLE_MS).slice(0, -3),
  );
  const [a, b] = [getLatestValue(one), getLatestValue(two)];
  const [upper, lower] = positionLabels(a / top, b / top);
  return (
    <figure class="chart">
      <figcaption>
        {title} <span>{unit}</span>
      </figcaption>
      <div class="y" aria-hidden="true">
        {[top, top / 2, 0].map((value) => (
          <span key={value}>{formatShort(value)}</span>
        ))}
      </div>
      <svg
        viewBox={`0 0 ${SAMPLES} 100`}
        preserveAspectRatio="none"
        role="img"
        aria-label={t('{title}: {one} {a}, {two} {b}', {
          title,
          one: one.name,
          a: formatShort(a),
          two: two.name,
          b: formatShort(b),
        })}
      >
        <path d="M0 0H180M0 50H180M0 100H180" />
        <path class="two" d={buildLinePath(two.values, top)} />
        <path class="one" d={buildLinePath(one.values, top)} />
      </svg>
      <svg class="end" aria-hidden="true">
        <Label y={upper} value={a} name={one.name} />
        <Label y={lower} value={b} name={two.name} />
      </svg>
      <div class="x" aria-hidden="true">
        {times.map((text) => (
          <span key={text}>{text}</span>
        ))}
      </div>
    </figure>
  );
}

function Label({ y, value, name }: { y: number; value: number; name: string }): JSX.Element {
  return (
    <text y={`${(1 - y) * 100}%`}>
      <tspan class="big" x="0">
        {formatShort(value)}
      </tspan>
      <tspan x="0" dy="14">
        {name}
      </tspan>
    </text>
  );
}

function getLatestValue({ values }: Series): number {
  return values.findLast((value) => value !== null) ?? 0;
}

/** Returns the vertical positions of the two labels, spread apart if the lines end close together. */
function positionLabels(a: number, b: number): [number, number] {
  const [low, high] = [0.1, 0.94];
  const clamp = (value: number) => Math.min(high, Math.max(low, value));
  let [upper, lower] = [clamp(a), clamp(b)];
  if (Math.abs(upper - lower) < LABEL_GAP) {
    if (a >= b) upper = lower + LABEL_GAP;
    else lower = upper + LABEL_GAP;
  }
  const overflow = Math.max(upper, lower) - high;
  return overflow > 0 ? [upper - overflow, lower - overflow] : [upper, lower];
}

function buildLinePath(values: readonly (number | null)[], top: number): string {
  const start = SAMPLES - values.length + 1;
  let isPenDown = false;
  return values
    .map((value, i) => {
      if (value === null) {
        isPenDown = false;
        return '';
      }
      const command = isPenDown ? 'L' : 'M';
      isPenDown = true;
      return `${command}${start + i} ${(100 * (1 - value / top)).toFixed(1)}`;
    })
    .join('');
}

/** Rounds up to a round number whose half is also round. */
function roundUp(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 4, 6, 8, 10].map((step) => step * power).find((step) => step >= value)!;
}

function formatShort(value: number): string {
  return formatNumber(value, { maximumFractionDigits: value > 0 && value < 10 ? 1 : 0 });
}
