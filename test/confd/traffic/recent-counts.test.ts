import { expect, it } from 'vitest';
import { ANSWERED_ROUTES_MAX, RecentCounts } from '../../../confd/traffic/recent-counts.ts';

const count = (route: string, requests: number, service = 'shop') => ({ service, route, requests, errors: 1 });

it('forgets the requests that are older than a minute', () => {
  const recent = new RecentCounts(true);
  recent.record(1, [count('old.test', 500)]);
  for (let tick = 0; tick < 119; tick++) recent.record(1, [count('a.test', 2)]);
  const routes = [{ ...count('a.test', 120), errors: 60 }];
  expect(recent.read(undefined)).toEqual({ seconds: 60, routes, isComplete: true });
  recent.clear();
  expect(recent.read(undefined).seconds).toBe(0);
});

it('keeps the busiest routes, and then does not claim that the others are idle', () => {
  const recent = new RecentCounts(true);
  const busy = Array.from({ length: ANSWERED_ROUTES_MAX }, (_, at) => count(`${at}.test`, 2));
  recent.record(1, [count('quiet.test', 1, 'blog'), ...busy]);
  expect(recent.read(undefined)).toEqual({ seconds: 1, routes: busy, isComplete: false });
  expect(recent.read('blog')).toEqual({ seconds: 1, routes: [count('quiet.test', 1, 'blog')], isComplete: true });
});
