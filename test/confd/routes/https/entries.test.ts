import { expect, it } from 'vitest';
import { type HostFacts, judgeHost, mergeEntries } from '../../../../confd/routes/https/entries.ts';
import { type CertificateSource, describeProblem } from '../../../../model/certificate-report.ts';
import { DAY_MS } from '../../../../model/certificates/validity.ts';

const withDays = (lifetime: number, left: number, source: CertificateSource = 'acme') => ({
  certificate: { source, validFromMs: (left - lifetime) * DAY_MS, validToMs: left * DAY_MS },
});
const judge = (facts: Partial<HostFacts>) => {
  const base = { name: 'a.test', probe: { isServed: true }, isMuted: false, provider: undefined, obstacle: undefined };
  return judgeHost({ ...base, ...withDays(90, 60), ...facts }, 0);
};
const absent = { certificate: undefined, probe: undefined };
const obstacle = { reason: 'no', retryAtMs: 5 };

it.for<[string, Partial<HostFacts>, string | undefined]>([
  ['a served certificate', {}, 'valid'],
  ['a revoked one', { isRevoked: true }, 'expired'],
  ['one that is due', withDays(90, 16), 'valid'],
  ['one whose renewal has failed, but is not overdue', { ...withDays(90, 16), obstacle }, 'valid'],
  ['one that is overdue', withDays(90, 14), 'expiring'],
  ['a purchased one with two months left', withDays(398, 60, 'imported'), 'valid'],
  ['a file with less than a day left', withDays(1, 0.9, 'directory'), 'expiring'],
  ["a short-lived one of Caddy's", withDays(0.5, 0.2, 'caddy'), 'valid'],
  ['a muted one that is overdue', { ...withDays(90, 14), isMuted: true }, 'valid'],
  ['a muted one that has expired', { ...withDays(90, -1), isMuted: true }, 'expired'],
  ['one that the proxy is about to load', { probe: { isServed: false } }, 'pending'],
  ['one that the proxy does not present', { probe: { isServed: false, reason: 'x' } }, 'unserved'],
  ['one that is not probed', { probe: undefined }, 'unconfirmed'],
  ['a host that is being ordered', { ...absent, provider: 'acme' }, 'pending'],
  ['a host whose order has failed', { ...absent, provider: 'acme', obstacle }, 'missing'],
  ['a muted host without a certificate', { ...absent, obstacle, isMuted: true }, undefined],
  ['a host of Caddy that is not probed', { ...absent, provider: 'caddy' }, 'unconfirmed'],
])('judges %s', ([, facts, state]) => {
  const entry = judge(facts);
  expect(entry?.state).toBe(state);
  const isProblem = ['expiring', 'expired', 'unserved', 'missing'].includes(state ?? '');
  expect((entry && describeProblem(entry)?.includes('a.test')) ?? false).toBe(isProblem);
});

it('keeps the worst entry of a wildcard, lists problems first, and omits the retry times of many hosts', () => {
  const [valid, unserved] = [judge({})!, judge({ probe: { isServed: false, reason: 'x' } })!];
  const missing = Array.from(
    { length: 21 },
    (_, at) => judge({ ...absent, name: `z${at}.test`, obstacle: { ...obstacle, retryAtMs: at } })!,
  );
  expect(mergeEntries([valid, unserved, missing[0]!])).toEqual([missing[0], unserved]);
  expect(mergeEntries(missing).filter(({ retryAtMs }) => retryAtMs !== undefined)).toEqual([]);
  expect(mergeEntries(missing.map((entry) => ({ ...entry, retryAtMs: 5 })))[20]?.retryAtMs).toBe(5);
});
