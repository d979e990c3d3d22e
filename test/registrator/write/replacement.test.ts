/** No revision of the store may show a service without instances while the agent replaces all of them. */
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { rosterError } from '../../../core/errors.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { MARKERS_PREFIX } from '../../../model/services/hold-marker.ts';
import { buildEntries } from '../../../registrator/layouts/entries.ts';
import { createDefaultLayouts } from '../../../registrator/layouts/layouts.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import { Reconciler } from '../../../registrator/write/reconcile.ts';
import { EtcdRegistry } from '../../../registrator/write/registries/etcd-registry.ts';
import { BATCH_KEYS_MAX, type Registry } from '../../../registrator/write/registries/registry.ts';
import { buildService } from '../agent/random-changes.ts';
import { type RunningStore, readContents, startStore } from '../store.ts';

const PREFIX = '/services/web/';
const layouts = createDefaultLayouts();

let store: RunningStore;
let client: Client;

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint] });
});
beforeEach(async () => {
  await client.delete('/', { prefix: true });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

const buildVersion = (version: number, count: number, state: AgentService['state'] = 'up'): AgentService[] =>
  Array.from({ length: count }, (_, index) =>
    buildService({ name: 'web', id: `v${version}-${index}`, ip: `10.0.${version}.${index + 1}`, state }),
  );

/** Has no watches, so a lost lease goes unnoticed until the next write. */
async function start(initial: readonly AgentService[], isReplica = false) {
  let services = initial;
  const registry: Registry = Object.assign(new EtcdRegistry(client), { watch: undefined as never });
  const timing = { ttlSeconds: 6_000, coalesceMs: 0, verifyMs: 600_000, callTimeoutMs: 60_000 };
  const reconciler = new Reconciler(
    { ...timing, layouts, hostname: 'h1', sweepUnleased: false },
    {
      registry,
      log: silentLogger,
      desired: () => buildEntries(services, layouts),
      isComplete: () => true,
      markers: { client, writer: 'h1', isReplica },
    },
  );
  onTestFinished(async () => {
    await reconciler.close();
  });
  reconciler.start();
  await reconciler.written();
  const replace = (next: readonly AgentService[]): Promise<void> => {
    services = next;
    return reconciler.written();
  };
  return { reconciler, registry, replace };
}

/** An instance that has a marker but no key is held. */
async function countListed(revision: number): Promise<number> {
  const listIds = async (prefix: string) =>
    (await client.getPrefix(prefix, { revision })).kvs.map(({ key }) => key.slice(prefix.length));
  return new Set([...(await listIds(PREFIX)), ...(await listIds(`${MARKERS_PREFIX}web/`))]).size;
}

async function findShortestList(change: () => Promise<unknown>): Promise<number> {
  const before = await readContents(client, PREFIX);
  await change();
  const after = await readContents(client, PREFIX);
  expect(Object.keys(after.pairs).filter((key) => !key.startsWith(`${PREFIX}v2-`))).toEqual([]);
  const revisions = Array.from({ length: after.revision - before.revision }, (_, index) => after.revision - index);
  return Math.min(...(await Promise.all(revisions.map(countListed))));
}

it.each([
  ['removed', []],
  ['drained', buildVersion(1, BATCH_KEYS_MAX, 'draining')],
])('registers new instances first if too many are %s for one transaction', async (_, old) => {
  const { replace } = await start(buildVersion(1, BATCH_KEYS_MAX));
  expect(await findShortestList(() => replace([...old, ...buildVersion(2, BATCH_KEYS_MAX)]))).toBe(BATCH_KEYS_MAX);
});

it('registers new instances before it ends the holds of its expired ones', async () => {
  const { reconciler, replace } = await start(buildVersion(1, 3));
  await client.leaseRevoke(reconciler.leaseIds[0]!);
  expect(await findShortestList(() => replace(buildVersion(2, 3)))).toBe(3);
});

it("registers new instances before it ends the holds of a previous leader's", async () => {
  const { reconciler } = await start(buildVersion(1, 3), true);
  const [lease] = await reconciler.close('keep');
  await client.leaseRevoke(lease!);
  expect(await findShortestList(() => start(buildVersion(2, 3), true))).toBe(3);
});

it('removes old instances and their markers even if the store has no space for new ones', async () => {
  const { registry, replace } = await start(buildVersion(1, 3));
  const write = registry.write.bind(registry);
  vi.spyOn(registry, 'write').mockImplementation((writes, options) =>
    writes.some(({ kind }) => kind === 'put') ? Promise.reject(rosterError('NoSpace')) : write(writes, options),
  );
  void replace(buildVersion(2, 3));
  await expect.poll(() => countListed(0)).toBe(0);
});

// A full store grants the next agent no lease, so the instances would expire.
it.each([
  ['hands over its lease', 'NoSpace', 1],
  ['keeps its lease from the next agent', 'Timeout', 0],
] as const)('%s after a write has failed with %s', async (_, code, count) => {
  const { reconciler, registry, replace } = await start(buildVersion(1, 3));
  vi.spyOn(registry, 'write').mockRejectedValue(rosterError(code));
  void replace(buildVersion(1, 4));
  await expect.poll(() => reconciler.status.trouble).not.toBe('');
  expect(await reconciler.close('keep')).toHaveLength(count);
});
