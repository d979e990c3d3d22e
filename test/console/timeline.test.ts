/** Tests the timeline of a healthy instance, derived from the history of its keys. */
import { expect, it } from 'vitest';

/** Browser modules are imported dynamically because their types are not available to the tests. */
const loadScreen = (name: string) => import(`../../console/screens/services/${name}.ts`);
const { buildTimeline } = await loadScreen('health-timeline');

const [ADDRESS, JSON_KEY] = ['/services/web/a', '/catalog/web/a'];
const create = (key: string, time: number) => ({ key, type: 'put', created: true, time });
const update = (key: string, time: number) => ({ key, type: 'put', created: false, time });
const remove = (key: string, time: number) => ({ key, type: 'delete', created: false, time });

/** `changes` are ordered oldest first. The timeline covers times 100 to 200. */
function describeTimeline(changes: readonly object[], completeSince = 0): [string, number | undefined] {
  const history = { registered: changes.toReversed(), failures: [], decided: [], completeSince };
  const { spans, since } = buildTimeline({ id: 'a', state: 'up' }, history, 100, 200);
  return [spans.map(({ kind, from, to }: Record<string, unknown>) => `${kind} ${from}-${to}`).join(', '), since];
}

it('shows an expiration as a gap and reports that the instance has been healthy since the gap ended', () => {
  const inBothLayouts = (change: typeof create, time: number) => [change(ADDRESS, time), change(JSON_KEY, time)];
  const changes = [
    ...inBothLayouts(create, 10),
    ...inBothLayouts(remove, 120),
    ...inBothLayouts(create, 160),
    update(JSON_KEY, 170),
  ];
  expect(describeTimeline(changes)).toEqual(['ok 100-120, off 120-160, ok 160-200', 160]);
});

it('reports uptime from the end of a gap even if the gap is too old to be drawn', () => {
  expect(describeTimeline([create(ADDRESS, 10), remove(ADDRESS, 20), create(ADDRESS, 30)])).toEqual(['ok 100-200', 30]);
});

it('ignores layout changes and other instances', () => {
  const other = [remove('/services/web/b', 140), create('/services/web/b', 150)];
  const changes = [create(ADDRESS, 10), create(JSON_KEY, 120), remove(ADDRESS, 130), ...other];
  expect(describeTimeline(changes)).toEqual(['ok 100-200', 10]);
});

it('does not report health for a period whose history was not loaded', () => {
  expect(describeTimeline([create(ADDRESS, 10)], 150)).toEqual(['ok 150-200', undefined]);
  expect(describeTimeline([], Number.POSITIVE_INFINITY)).toEqual(['', undefined]);
});
