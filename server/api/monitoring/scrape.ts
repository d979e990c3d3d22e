/**
 * Formats the metrics for Prometheus. The output has thousands of lines, so formatting yields to other requests every
 * {@link SLICE_MS}.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Registry } from 'prom-client';

const SLICE_MS = 2;

export async function scrape(registry: Registry): Promise<string> {
  const metrics: string[] = [];
  let sliceStartMs = performance.now();
  for (const { name } of registry.getMetricsAsArray()) {
    metrics.push(await registry.getSingleMetricAsString(name));
    if (performance.now() - sliceStartMs < SLICE_MS) continue;
    await nextTurn();
    sliceStartMs = performance.now();
  }
  return `${metrics.join('\n')}\n`;
}
