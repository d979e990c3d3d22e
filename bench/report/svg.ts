/** Renders line charts as self-contained SVG, with a logarithmic x axis. */

export interface ChartSeries {
  readonly name: string;
  /** Sorted by x, which is always positive. */
  readonly points: readonly (readonly [x: number, y: number])[];
}

export interface Chart {
  readonly title: string;
  readonly xLabel: string;
  readonly yLabel: string;
  /** Makes the y axis logarithmic, which requires positive values. By default, it is linear and starts at zero. */
  readonly isLogY?: boolean;
  readonly series: readonly ChartSeries[];
}

const WIDTH = 560;
const HEIGHT = 320;
const MARGIN_LEFT = 72;
const MARGIN_RIGHT_MIN = 90;
const MARGIN_TOP = 36;
const MARGIN_BOTTOM = 48;
const COLORS = ['#b35900', '#0b6bcb', '#2f7d32', '#7b1fa2', '#555'];
const Y_TICKS = 4;
const LABEL_HEIGHT = 14;
const LABEL_CHARACTER_WIDTH = 7.5;

export function renderLineChart({ title, xLabel, yLabel, isLogY, series }: Chart): string {
  const xs = [...new Set(series.flatMap(({ points }) => points.map(([x]) => x)))].sort((a, b) => a - b);
  const yAxis = (isLogY ? buildLogAxis : buildLinearAxis)(series.flatMap(({ points }) => points.map(([, y]) => y)));
  const right = WIDTH - Math.max(MARGIN_RIGHT_MIN, ...series.map(({ name }) => name.length * LABEL_CHARACTER_WIDTH));
  const [first, last] = [xs[0] ?? 1, xs.at(-1) ?? 1];
  const scaleX = (x: number): number =>
    first === last
      ? (MARGIN_LEFT + right) / 2
      : interpolate(Math.log(x / first) / Math.log(last / first), MARGIN_LEFT, right);
  const scaleY = (y: number): number => interpolate(yAxis.toFraction(y), HEIGHT - MARGIN_BOTTOM, MARGIN_TOP);
  const parts = [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${HEIGHT}" font-family="sans-serif" font-size="12">`,
    `<title>${escapeXml(title)}</title>`,
    `<rect width="${WIDTH}" height="${HEIGHT}" fill="#fff"/>`,
    renderText(WIDTH / 2, 20, title, 'middle', 'font-size="14"'),
    renderText(WIDTH / 2, HEIGHT - 10, xLabel, 'middle'),
    `<text transform="translate(14 ${HEIGHT / 2}) rotate(-90)" text-anchor="middle">${escapeXml(yLabel)}</text>`,
  ];
  for (const y of yAxis.ticks) {
    parts.push(`<path d="M${MARGIN_LEFT} ${scaleY(y)}H${right}" stroke="#ddd"/>`);
    parts.push(renderText(MARGIN_LEFT - 6, scaleY(y) + 4, formatCompact(y), 'end'));
  }
  for (const x of xs) parts.push(renderText(scaleX(x), HEIGHT - MARGIN_BOTTOM + 18, formatCompact(x), 'middle'));
  const labels = separateLabels(series.map(({ points }) => scaleY(points.at(-1)?.[1] ?? yAxis.ticks[0]!)));
  for (const [i, line] of series.entries())
    parts.push(...renderSeries(line, COLORS[i % COLORS.length]!, labels[i]!, scaleX, scaleY));
  return `${[...parts, '</svg>'].join('\n')}\n`;
}

interface Axis {
  readonly ticks: readonly number[];
  /** Maps the first tick to 0 and the last to 1. */
  toFraction(value: number): number;
}

function buildLinearAxis(values: readonly number[]): Axis {
  const top = roundUpAxisMax(Math.max(0, ...values));
  const ticks = Array.from({ length: Y_TICKS + 1 }, (_, tick) => (top * tick) / Y_TICKS);
  return { ticks, toFraction: (value) => value / top };
}

function buildLogAxis(values: readonly number[]): Axis {
  const lowest = Math.floor(Math.log10(Math.min(...values)));
  const decades = Math.max(1, Math.ceil(Math.log10(Math.max(...values))) - lowest);
  const ticks = Array.from({ length: decades + 1 }, (_, tick) => 10 ** (lowest + tick));
  return { ticks, toFraction: (value) => (Math.log10(value) - lowest) / decades };
}

function renderSeries(
  { name, points }: ChartSeries,
  color: string,
  labelY: number,
  scaleX: (x: number) => number,
  scaleY: (y: number) => number,
): string[] {
  const last = points.at(-1);
  if (last === undefined) return [];
  const coordinates = points.map(([x, y]) => `${scaleX(x)} ${scaleY(y)}`);
  return [
    `<polyline points="${coordinates.join(', ')}" fill="none" stroke="${color}" stroke-width="2"/>`,
    ...points.map(([x, y]) => `<circle cx="${scaleX(x)}" cy="${scaleY(y)}" r="3" fill="${color}"/>`),
    renderText(scaleX(last[0]) + 8, labelY + 4, name, 'start', `fill="${color}"`),
  ];
}

/** Shifts labels down so that they do not overlap. */
function separateLabels(heights: readonly number[]): number[] {
  const moved = [...heights];
  const order = heights.map((_, i) => i).sort((a, b) => heights[a]! - heights[b]!);
  for (let i = 1; i < order.length; i++)
    moved[order[i]!] = Math.max(moved[order[i]!]!, moved[order[i - 1]!]! + LABEL_HEIGHT);
  return moved;
}

function interpolate(fraction: number, from: number, to: number): number {
  return Math.round((from + fraction * (to - from)) * 10) / 10;
}

/** Rounds up to 1, 2, 4 or 8 times a power of ten, so that the four axis ticks fall on round numbers. */
function roundUpAxisMax(value: number): number {
  if (value <= 0) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 4, 8, 10].map((factor) => factor * power).find((nice) => nice >= value) ?? 10 * power;
}

function formatCompact(value: number): string {
  const abbreviate = (divisor: number, unit: string): string => `${Number((value / divisor).toPrecision(3))}${unit}`;
  if (value >= 1e6) return abbreviate(1e6, 'M');
  if (value >= 1e4) return abbreviate(1e3, 'k');
  return String(Number(value.toPrecision(3)));
}

function renderText(x: number, y: number, content: string, anchor: string, attributes = ''): string {
  return `<text x="${x}" y="${y}" text-anchor="${anchor}"${attributes === '' ? '' : ` ${attributes}`}>${escapeXml(content)}</text>`;
}

function escapeXml(content: string): string {
  return content.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('"', '&quot;');
}
