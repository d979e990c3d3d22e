/**
 * Sums a metric's series that match `label` (`name="value"`) on the member at `host:port`. Returns 0 if there are none.
 */
export async function readMetric(endpoint: string, name: string, label = ''): Promise<number> {
  const text = await (await fetch(`http://${endpoint}/metrics`)).text();
  const series = text.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'gm'));
  return [...series].filter(([line]) => line.includes(label)).reduce((sum, [, value]) => sum + Number(value), 0);
}
