/** Tracks unfinished `await` expressions in test code. track-awaits.ts instruments them to report here. */
const LOCATIONS_MAX = 12;

const pendingAwaits = new Set<{ readonly place: string; readonly sinceMs: number }>();
// Capture the real clock, because fake timers replace `performance`.
const now = performance.now.bind(performance);

function trackAwait(value: unknown, location: string): unknown {
  if (typeof (value as PromiseLike<unknown> | undefined)?.then !== 'function') return value;
  const entry = { place: location, sinceMs: now() };
  const onSettled = () => pendingAwaits.delete(entry);
  const promise = Promise.resolve(value);
  pendingAwaits.add(entry);
  promise.then(onSettled, onSettled);
  return promise;
}
Object.assign(globalThis, { trackAwait });

export function clearPendingAwaits(): void {
  pendingAwaits.clear();
}

/** Returns one line for each location where test code is waiting, longest wait first. */
export function describePendingAwaits(): string {
  const sinceByLocation = new Map<string, number>();
  for (const { place, sinceMs } of pendingAwaits) if (!sinceByLocation.has(place)) sinceByLocation.set(place, sinceMs);
  const lines = [...sinceByLocation].map(
    ([place, sinceMs]) => `  ${((now() - sinceMs) / 1_000).toFixed(1)} s at ${place}`,
  );
  if (lines.length === 0) return 'No test code was waiting.';
  const rest = lines.length > LOCATIONS_MAX ? [`  and at ${lines.length - LOCATIONS_MAX} more places`] : [];
  return ['It was waiting:', ...lines.slice(0, LOCATIONS_MAX), ...rest].join('\n');
}
