/** The issuer with the real client, against CAs that keep an order pending in different ways. */
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { CertificateReplica } from '../../../../confd/routes/certificates/replica.ts';
import { IssuerDriver } from '../../../../confd/routes/issuer/driver.ts';
import { Issuer } from '../../../../confd/routes/issuer/issuer.ts';
import { parseCertificate } from '../../../../lib/certificates/certificate.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import type { GroupRecord } from '../../../../model/certificates/records.ts';
import { CA, ORDER, reply, script } from '../../../lib/acme/scripted-authority.ts';

const HOST = 'shop.example.com';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function startIssuer() {
  const challenge: Record<string, unknown> = { type: 'http-01', url: `${CA}/challenge`, status: 'pending' };
  const { client, sentTo } = script({
    '/order': reply(ORDER),
    '/authz': () => reply({ status: 'pending', challenges: [challenge] }),
    '/challenge': () => reply(challenge),
  });
  const replica = new CertificateReplica([], () => {});
  const settings = {
    email: '',
    domains: [HOST],
    directory: CA,
    caFile: undefined,
    skipsCheck: true,
    limits: {},
    dnsDomains: [],
  };
  let revision = 0;
  const issuer = new Issuer({ settings, replica, phase: 0, createSecrets: () => ({ id: `${revision}`, key: '' }) });
  const driver = new IssuerDriver(issuer, {
    authority: client,
    log: silentLogger,
    readHosts: () => new Map([[HOST, { service: 'shop', external: [] }]]),
    listUnready: () => [],
    check: () => Promise.resolve(undefined),
    parseCertificate,
    commit(changes) {
      for (const { path, content } of changes)
        replica.apply(path, { record: { path, content } as GroupRecord, createRevision: 1, modRevision: ++revision });
      return Promise.resolve(true);
    },
  });
  onTestFinished(() => driver.close());
  driver.wake();
  return { issuer, challenge, sentTo };
}

it('asks once for a validation that stays pending, and polls at a falling rate', async () => {
  const { sentTo } = startIssuer();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(sentTo('/challenge')).toHaveLength(1);
  expect(sentTo('/order').length).toBeGreaterThan(5);
  expect(sentTo('/order').length).toBeLessThan(30);
});

it('shows the error of a challenge whose order stays pending', async () => {
  const { issuer, challenge, sentTo } = startIssuer();
  await vi.advanceTimersByTimeAsync(2_000);
  challenge.error = { detail: 'could not connect' };
  await vi.advanceTimersByTimeAsync(2_000);
  expect(issuer.findObstacle(HOST)).toMatchObject({ reason: 'could not connect', retryAtMs: expect.any(Number) });
  expect(sentTo('/challenge')).toHaveLength(1);
  // An error from an earlier attempt does not keep the next order from being validated.
  await vi.advanceTimersByTimeAsync(70_000);
  expect(sentTo('/challenge')).toHaveLength(2);
});
