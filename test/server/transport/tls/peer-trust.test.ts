import { expect, it } from 'vitest';
import { trustsOnlyPeers } from '../../../../server/transport/tls/peer-trust.ts';
import type { TlsPolicy } from '../../../../server/transport/tls/policy.ts';
import { Tls } from '../../../../server/transport/tls/tls.ts';
import { hasOpenssl, TestCa } from './certificate-authority.ts';

it.skipIf(!hasOpenssl)('tells whether the peer port rejects client certificates', ({ onTestFinished }) => {
  const [users, members] = [new TestCa('ours'), new TestCa('ours')];
  for (const authority of [users, members]) onTestFinished(() => authority.remove());
  const check = (clientCa: string[], peerCa: string[], policy: Partial<TlsPolicy> = {}) =>
    trustsOnlyPeers(new Tls({}, { ca: clientCa }), new Tls(policy, { ca: peerCa }));
  expect(check([users.cert], [users.cert])).toBe(false);
  expect(check([users.cert], [members.cert, users.cert])).toBe(false);
  expect(check([members.issue('intermediate').cert], [members.cert])).toBe(false);
  expect(check([users.cert], [])).toBe(false);
  expect(check([users.cert], [members.cert])).toBe(true);
  expect(check([], [members.cert])).toBe(true);
  expect(check([users.cert], [users.cert], { allowedCn: ['a'] })).toBe(true);
  expect(check([users.cert], [users.cert], { allowedHostname: ['a.example'] })).toBe(true);
});
