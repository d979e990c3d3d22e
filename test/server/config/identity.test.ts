import { expect, it } from 'vitest';
import { computeClusterId, computeMemberId } from '../../../server/config/identity.ts';

// These are the IDs that etcd logs on first startup with default flags.
it("computes etcd's well-known default IDs", () => {
  const id = computeMemberId(['http://localhost:2380'], 'etcd-cluster');
  expect(id.toString(16)).toBe('8e9e05c52164694d');
  expect(computeClusterId([id]).toString(16)).toBe('cdf818194e3a8c32');
});

it('computes the same IDs regardless of URL and member order', () => {
  expect(computeMemberId(['http://b:1', 'http://a:1'], 't')).toBe(computeMemberId(['http://a:1', 'http://b:1'], 't'));
  expect(computeClusterId([1n, 2n ** 63n])).toBe(computeClusterId([2n ** 63n, 1n]));
});
