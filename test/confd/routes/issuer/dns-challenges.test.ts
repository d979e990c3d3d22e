/** The rules that the simulator does not check: what is reported, when the issuer gives up, and which hosts it spares. */
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { CertificateReplica } from '../../../../confd/routes/certificates/replica.ts';
import { IssuerDriver } from '../../../../confd/routes/issuer/driver.ts';
import { Issuer } from '../../../../confd/routes/issuer/issuer.ts';
import { CLEANUP_ATTEMPTS_MAX } from '../../../../confd/routes/issuer/txt-state.ts';
import type { DnsSolver } from '../../../../lib/acme/dns-challenge.ts';
import { parseCertificate } from '../../../../lib/certificates/certificate.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import type { GroupRecord } from '../../../../model/certificates/records.ts';
import { CA, ORDER, reply, script } from '../../../lib/acme/scripted-authority.ts';

const WILDCARD = '*.example.com';
const MINUTE_MS = 60_000;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function startIssuer(names: readonly string[], solver: Partial<DnsSolver>) {
  const challenge = { type: 'dns-01', url: `${CA}/challenge`, status: 'pending', token: 'token' };
  const { client, sentTo } = script({
    '/order': reply(ORDER),
    '/authz': reply({ status: 'pending', challenges: [challenge] }),
    '/challenge': reply(challenge),
  });
  const replica = new CertificateReplica([], () => {});
  const domains = ['example.com'];
  const settings = {
    email: '',
    domains,
    dnsDomains: domains,
    directory: CA,
    caFile: undefined,
    skipsCheck: false,
    limits: {},
  };
  const hosts = new Map(names.map((name) => [name, { service: 'shop', external: [] }]));
  const runHook = vi.fn<DnsSolver['runHook']>(solver.runHook ?? (async () => undefined));
  let revision = 0;
  const issuer = new Issuer({ settings, replica, phase: 0, createSecrets: () => ({ id: `${revision}`, key: '' }) });
  const driver = new IssuerDriver(issuer, {
    authority: client,
    dns: { locate: async (name, value) => ({ name, value }), lookUp: async () => undefined, ...solver, runHook },
    log: silentLogger,
    readHosts: () => hosts,
    listUnready: () => ['lb2'],
    check: async () => 'unreachable',
    parseCertificate,
    async commit(changes) {
      for (const { path, content } of changes) {
        const record = { path, content } as GroupRecord;
        replica.apply(path, content && { record, createRevision: 1, modRevision: ++revision });
      }
      return true;
    },
  });
  onTestFinished(() => driver.close());
  driver.wake();
  return {
    issuer,
    sentTo,
    listVerbs: () => runHook.mock.calls.map(([verb]) => verb),
    listOrdered: () => sentTo('/new-order').map(({ payload }) => JSON.parse(payload!).identifiers[0].value),
    listStored: () => [...replica.stored.keys()].filter((path) => path.startsWith('challenges/')),
    removeRoutes() {
      hosts.clear();
      driver.wake();
    },
  };
}

it('reports a record that stays invisible, and removes it after 30 minutes without asking the CA', async () => {
  const { issuer, sentTo, listVerbs, listOrdered } = startIssuer([WILDCARD, 'a.example.com'], {
    lookUp: async () => 'it is missing on ns2',
  });
  await vi.advanceTimersByTimeAsync(2 * MINUTE_MS);
  expect(issuer.findObstacle(WILDCARD)?.reason).toContain('is not visible: it is missing on ns2');
  await vi.advanceTimersByTimeAsync(27 * MINUTE_MS);
  expect([listVerbs(), listOrdered()]).toEqual([['present'], [WILDCARD]]);
  await vi.advanceTimersByTimeAsync(4 * MINUTE_MS);
  expect(listVerbs().sort()).toEqual(['cleanup', 'present', 'present', 'present']);
  expect(sentTo('/challenge')).toEqual([]);
});

it('gives up on a cleanup that keeps failing', async () => {
  const { issuer, listVerbs, listStored, removeRoutes } = startIssuer([WILDCARD], { runHook: async () => 'failed' });
  await vi.advanceTimersByTimeAsync(10_000);
  expect(issuer.findObstacle(WILDCARD)?.reason).toBe('failed');
  expect(listStored()).toHaveLength(1);
  expect(issuer.leftovers).toEqual([`cannot remove the TXT record ${WILDCARD} (attempt 1 of 10): failed`]);
  removeRoutes();
  await vi.advanceTimersByTimeAsync(24 * 60 * MINUTE_MS);
  expect(listVerbs()).toEqual(['present', ...Array(CLEANUP_ATTEMPTS_MAX).fill('cleanup')]);
  expect(listStored()).toEqual([]);
});

it('names the slow hook that other hosts are waiting for', async () => {
  const [names, hook] = [[WILDCARD, 'a.b.example.com'], Promise.withResolvers<undefined>()];
  const { issuer } = startIssuer(names, { runHook: () => hook.promise });
  const listReasons = () => names.map((name) => issuer.findObstacle(name)?.reason);
  await vi.advanceTimersByTimeAsync(30_000);
  expect(listReasons()).toEqual([undefined, undefined]);
  await vi.advanceTimersByTimeAsync(MINUTE_MS);
  expect(listReasons()).toEqual(Array(2).fill(`waiting for the DNS hook, which is busy with ${WILDCARD}`));
  hook.resolve(undefined);
});

it.for<[string, string | undefined, string[]]>([
  ['waits for its wildcard', undefined, []],
  ['orders for itself if its wildcard fails', 'failed', ['a.example.com']],
])('a host %s', async ([, failure, own]) => {
  const { listOrdered } = startIssuer([WILDCARD, 'a.example.com', 'a.b.example.com'], { runHook: async () => failure });
  await vi.advanceTimersByTimeAsync(20_000);
  expect(listOrdered()).toEqual([WILDCARD, 'a.b.example.com', ...own]);
});
