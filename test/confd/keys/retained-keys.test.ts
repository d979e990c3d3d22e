import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { RETAIN_CHECK_MS, RetainedKeys } from '../../../confd/keys/retained-keys.ts';
import { inScope } from '../../../confd/keys/scope.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function setUp(scopes: string[], ...keys: string[]) {
  const tree = new Set(keys);
  const retained = new RetainedKeys({
    scopes: () => scopes,
    under: (scope) => [...tree].filter((key) => inScope(scope, key)),
    release: (released) => released.map((key) => tree.delete(key)),
  });
  const advance = (checks: number) => {
    vi.advanceTimersByTime(checks * RETAIN_CHECK_MS);
    return [...tree];
  };
  return { tree, retained, after: advance };
}

it('drops keys lost in a reset once agents have had time to re-register', () => {
  const { retained, after } = setUp(['/web'], '/web/kept', '/web/back', '/web/dead');
  retained.retainAfterReset(['/web/back', '/web/dead']);
  expect(after(1)).toHaveLength(3);
  retained.forget('/web/back');
  expect(after(1)).toEqual(['/web/kept', '/web/back']);
  expect(vi.getTimerCount()).toBe(0);
});

it('retains lost keys while dropping them would empty a requested prefix, and for one more interval afterward', () => {
  const { tree, retained, after } = setUp(['', '/web'], '/api/kept', '/api/dead', '/web/old');
  retained.retainAfterReset(['/api/dead', '/web/old']);
  expect(after(1_000)).toEqual(['/api/kept', '/web/old']);
  tree.add('/web/new');
  expect(after(1)).toContain('/web/old');
  expect(after(1)).toEqual(['/api/kept', '/web/new']);
});

it('briefly retains keys after a compaction, but only if their prefix would be empty', () => {
  const { retained, after } = setUp(['/api', '/web'], '/api/kept', '/api/gone', '/web/gone');
  retained.retainAfterGap(['/api/gone', '/web/gone']);
  expect([retained.has('/api/gone'), retained.has('/web/gone')]).toEqual([false, true]);
  expect(after(1)).toContain('/web/gone');
  expect(after(1)).not.toContain('/web/gone');
});

it('keeps a leased key only briefly after a reset, and not at all after a compaction', () => {
  const { retained, after } = setUp(['/lock', '/leader'], '/lock/a', '/leader/a');
  for (const key of ['/lock/a', '/leader/a']) retained.confirm(key, true);
  retained.retainAfterGap(['/lock/a']);
  retained.retainAfterReset(['/leader/a']);
  expect([retained.has('/lock/a'), retained.has('/leader/a')]).toEqual([false, true]);
  expect(after(2)).not.toContain('/leader/a');
});
