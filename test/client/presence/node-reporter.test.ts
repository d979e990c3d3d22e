import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { decodeText } from '../../../client/kv/key.ts';
import type { Freshness } from '../../../client/mirror/freshness.ts';
import { NodeReporter } from '../../../client/presence/node-reporter.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { buildFleet } from '../../../model/fleet/fleet.ts';
import {
  formatNodePrefix,
  NODE_RECORD_RENEWAL_SECONDS,
  NODE_RECORD_TTL_SECONDS,
} from '../../../model/fleet/node-record.ts';
import { parseFleetKey } from '../../../model/fleet/records.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { type Store, stores } from '../../ctl/stores.ts';
import { eventually } from '../../registrator/wait.ts';

describe.each(stores)('on %s', (_kind, start) => {
  let store: Store;
  let client: Client;
  const reporters: NodeReporter[] = [];
  beforeAll(async () => {
    store = await start();
    client = new Client({ endpoints: [store.endpoint] });
  });
  afterEach(async () => {
    vi.useRealTimers();
    await Promise.all(reporters.splice(0).map((reporter) => reporter.close()));
  });
  afterAll(async () => {
    client.close();
    await store.stop();
  });

  function startReporter(node: string, name = 'web', recoveryMs = 0): NodeReporter {
    const reporter = new NodeReporter(client, { node, role: 'agent', identity: '', log: silentLogger, recoveryMs });
    reporters.push(reporter);
    reporter.addSources({ uses: () => [name] });
    reporter.begin();
    return reporter;
  }
  const readKeys = async (node: string) => (await client.getPrefix(formatNodePrefix(node))).kvs;
  async function readProcesses(node: string) {
    const keys = (await readKeys(node)).map(({ key, value, lease }) => ({
      key,
      value: decodeText(value),
      lease: String(lease),
    }));
    return buildFleet(keys.flatMap((key) => parseFleetKey(key) ?? [])).nodes[0]?.processes ?? [];
  }
  /** Simulates a crash by revoking the liveness lease instead of waiting for its TTL. */
  async function crash(node: string, reporter: NodeReporter, name: string): Promise<void> {
    await reporter.close(true);
    const { key } = (await readProcesses(node)).find(({ uses }) => uses[0] === name)!;
    await client.leaseRevoke((await readKeys(node)).find((pair) => pair.key === `${key}/alive`)!.lease);
  }

  it('keeps one record per running process on a node, and shows a crash until another process starts', async () => {
    let run = 0;
    const step = fc.tuple(fc.constantFrom('start', 'start', 'stop', 'crash'), fc.nat());
    const property = fc.property(fc.array(step, { minLength: 6, maxLength: 10 }), async (steps) => {
      const node = `model-${run++}`;
      const running: { name: string; reporter: NodeReporter }[] = [];
      let vanished = 0;
      for (const [index, [action, pick]] of steps.entries()) {
        const [chosen] = action === 'start' ? [] : running.splice(pick % Math.max(running.length, 1), 1);
        if (chosen === undefined) running.push({ name: `p${index}`, reporter: startReporter(node, `p${index}`) });
        else if (action === 'stop') await chosen.reporter.close();
        else await crash(node, chosen.reporter, chosen.name);
        const names = running
          .map(({ name }) => name)
          .sort()
          .join();
        const processes = await eventually(`the records of ${names}`, async () => {
          const found = await readProcesses(node);
          return found
            .flatMap(({ state, uses }) => (state === 'alive' ? uses : []))
            .sort()
            .join() === names
            ? found
            : undefined;
        });
        const vanishedNow = processes.length - running.length;
        expect(chosen === undefined ? [vanished, vanished - 1] : [vanished + Number(action === 'crash')]).toContain(
          vanishedNow,
        );
        vanished = vanishedNow;
      }
    });
    await fc.assert(property, { numRuns: 6, endOnFailure: true });
  });

  it("only renews its record's lease while idle, without writing", async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const reporter = startReporter('idle');
    const [{ lease } = { lease: '' }] = await eventually('the record', async () => {
      const found = await readProcesses('idle');
      return found.length > 0 ? found : undefined;
    });
    const readRevision = async () => (await client.getPrefix('/')).revision;
    const revision = await readRevision();
    const renew = vi.spyOn(client, 'leaseKeepAliveOnce');
    vi.advanceTimersByTime(NODE_RECORD_RENEWAL_SECONDS * 1_000);
    // Triggers the reconciliation that normally runs every 30 seconds.
    await reporter.start();
    expect(renew.mock.calls).toEqual([[BigInt(lease)]]);
    expect(await renew.mock.results[0]!.value).toMatchObject({ TTL: NODE_RECORD_TTL_SECONDS });
    renew.mockRestore();
    expect(await readRevision()).toBe(revision);
  });

  it('reports a stale reader only if it stays stale while the cluster is reachable', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const confirmedAt = new Date('2026-01-02T03:04:05Z');
    const catalog: Freshness = { state: 'stale', cause: 'rejected', reason: 'secret', confirmedAt };
    const pair = [startReporter('lasting'), startReporter('recovering', 'web', 3_600_000)];
    for (const reporter of pair) reporter.addSources({ readers: () => ({ catalog }) });
    for (let poll = 0; poll < 2; poll++) {
      vi.advanceTimersByTime(1_000);
      await Promise.all(pair.map((reporter) => reporter.start()));
    }
    expect((await readProcesses('lasting'))[0]!.stale).toEqual([
      { reader: 'catalog', cause: 'rejected', since: confirmedAt.toISOString() },
    ]);
    expect((await readProcesses('recovering'))[0]!.stale).toEqual([]);
  });

  it('restores its keys after they are deleted', async () => {
    await startReporter('deleted').start();
    await rosterctl(['--endpoints', store.endpoint, 'del', '--prefix', formatNodePrefix('deleted')]);
    await expect.poll(() => readProcesses('deleted'), { timeout: 30_000 }).toMatchObject([{ state: 'alive' }]);
  });
});
