import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Registry } from 'prom-client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { registerWorkMetrics } from '../../../../server/api/monitoring/work-metrics.ts';
import { Measurements } from '../../../../server/member/measurements/measurements.ts';
import { findPeer } from '../../../support/peers.ts';
import { type RunningCluster, type RunningMember, startCluster } from '../../../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';
import { ALERTS, type Alert, LATENCY_ALERTS, PANELS, type Panel } from './mixin.ts';
import { Prometheus } from './prometheus.ts';

/** Evaluates etcd's official dashboard and alerts against a Roster cluster, using a real Prometheus. */

const prometheusBinary = findPeer('prometheus');
const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 500 };

describe.skipIf(prometheusBinary === undefined)("etcd's dashboard and alerts", () => {
  let cluster: RunningCluster;
  let prometheus: Prometheus;
  let client: Client;
  beforeAll(async () => {
    cluster = await startCluster(3, ['--metrics', 'extensive']);
    prometheus = await Prometheus.start(prometheusBinary!, { etcd: cluster.endpoints });
    client = new Client({ endpoints: cluster.endpoints });
  });
  afterAll(async () => {
    client?.close();
    await prometheus?.stop();
    await cluster?.stop();
  });

  async function findEmptyPanels(isValid: (value: number) => boolean = () => true): Promise<string[]> {
    const empty: string[] = [];
    for (const [name, expression] of Object.entries(PANELS)) {
      const samples = await prometheus.query(expression);
      if (!samples.some(({ value }) => isValid(value))) empty.push(name);
    }
    return empty;
  }
  async function listFiringAlerts(): Promise<Alert[]> {
    const firing: Alert[] = [];
    for (const [name, expression] of Object.entries(ALERTS)) {
      if ((await prometheus.query(expression)).length > 0) firing.push(name as Alert);
    }
    return firing;
  }
  const queryPanel = async (name: Panel) => (await prometheus.query(PANELS[name])).map(({ value }) => value);
  const isLeader = async ({ endpoint }: RunningMember) => {
    const samples = await prometheus.query(`etcd_server_is_leader{instance="${endpoint}"}`);
    return samples[0]?.value === 1;
  };
  async function generateLoad(): Promise<void> {
    for (let i = 0; i < 100; i++) await client.put(`k${i % 10}`, 'v'.repeat(100));
  }

  it('populate every panel from startup and fire no alerts', async () => {
    await expect.poll(() => findEmptyPanels(), POLL_OPTIONS).toEqual([]);
    await expect.poll(() => queryPanel('up'), POLL_OPTIONS).toEqual([3]);
    expect(await queryPanel('watchStreams')).toEqual([0]);
    expect(await listFiringAlerts()).toEqual([]);
  });

  it('show open streams, and values under load', async () => {
    const watch = await fetch(`http://${cluster.endpoints[0]}/v3/watch`, {
      method: 'POST',
      body: JSON.stringify({ create_request: { key: 'aw==' } }),
    });
    await expect.poll(() => queryPanel('watchStreams'), POLL_OPTIONS).toEqual([1]);
    // The database commits only every few seconds, so the load is repeated until every panel has a value.
    await expect
      .poll(async () => {
        await generateLoad();
        return findEmptyPanels(Number.isFinite);
      }, POLL_OPTIONS)
      .toEqual([]);
    for (const { value } of Object.values(LATENCY_ALERTS)) {
      await expect
        .poll(async () => {
          await generateLoad();
          return (await prometheus.query(value)).some((sample) => Number.isFinite(sample.value));
        }, POLL_OPTIONS)
        .toBe(true);
    }
    await watch.body!.cancel();
    await expect.poll(() => queryPanel('watchStreams'), POLL_OPTIONS).toEqual([0]);
    expect(await listFiringAlerts()).toEqual([]);
  });

  it('fire no alerts after a compaction and show the reduced store size', async () => {
    const before = Math.max(...(await queryPanel('dbSize')));
    const { header } = await client.put('last', 'v');
    await client.compact(header!.revision);
    await expect.poll(async () => Math.max(...(await queryPanel('dbSize'))), POLL_OPTIONS).toBeLessThan(before);
    expect(await findEmptyPanels()).toEqual([]);
    expect(await listFiringAlerts()).toEqual([]);
  });

  it('report a member that is down, and a missing leader', async () => {
    const leaderFlags = await Promise.all(cluster.members.map(isLeader));
    const followers = cluster.members.filter((_member, i) => !leaderFlags[i]);
    await followers[0]!.kill();
    await expect.poll(listFiringAlerts, POLL_OPTIONS).toEqual(['etcdMembersDown']);
    // This part of the rule relies on the other members' metrics instead of scraping the member that is down.
    const unreachable = 'sum without (instance) (rate(etcd_network_peer_sent_failures_total[120s])) > 0.01';
    await expect.poll(async () => (await prometheus.query(unreachable)).length, POLL_OPTIONS).toBe(1);
    expect(await findEmptyPanels()).toEqual([]);
    const active = 'min by (Remote) (etcd_network_active_peers) == 0';
    await expect.poll(async () => (await prometheus.query(active)).length, POLL_OPTIONS).toBe(1);
    await cluster.members.find((_member, i) => leaderFlags[i])!.kill();
    await expect
      .poll(listFiringAlerts, POLL_OPTIONS)
      .toEqual(expect.arrayContaining(['etcdMembersDown', 'etcdInsufficientMembers', 'etcdNoLeader']));
  });
});

describe.skipIf(prometheusBinary === undefined)('a slow disk', () => {
  it('fires the slow fsync and slow commit alerts', async () => {
    const measurements = new Measurements({ slowApplyMs: 0, onSlowApply: () => {} });
    const registry = new Registry();
    registerWorkMetrics(registry, measurements);
    const server = createServer((_request, response) => {
      // Each scrape observes additional slow writes.
      for (let i = 0; i < 10; i++) {
        measurements.recordWalWrite(700, 100);
        measurements.backendCommit.observe(700);
      }
      void registry.metrics().then((text) => response.setHeader('Content-Type', registry.contentType).end(text));
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    const prometheus = await Prometheus.start(prometheusBinary!, { etcd: [`127.0.0.1:${port}`] });
    try {
      for (const { value, above } of [LATENCY_ALERTS.etcdHighFsyncDurations, LATENCY_ALERTS.etcdHighCommitDurations]) {
        await expect.poll(async () => (await prometheus.query(`${value} > ${above}`)).length, POLL_OPTIONS).toBe(1);
      }
    } finally {
      await prometheus.stop();
      server.closeAllConnections();
      server.close();
    }
  });
});
