import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../../../support/ports.ts';
import { type RunningCluster, type RunningMember, startCluster } from '../../../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';
import { ETCD_METRICS } from './etcd-metrics.ts';

/** Checks that a member's metrics, probes and alarms agree in the states that page an operator. */

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 200 };

let cluster: RunningCluster;
let firstMember: RunningMember;
let secondMember: RunningMember;
let metricsEndpoint: string;
beforeAll(async () => {
  metricsEndpoint = `127.0.0.1:${await freePort()}`;
  cluster = await startCluster(1, [
    '--metrics',
    'extensive',
    '--quota-backend-bytes',
    '200000',
    '--auto-compaction-retention',
    '0',
  ]);
  firstMember = cluster.members[0]!;
  secondMember = await cluster.prepareMember('second');
  await call('cluster/member/add', { peerURLs: [secondMember.peerUrl], isLearner: true });
  await secondMember.start();
});
afterAll(() => cluster.stop());

async function call(path: string, body: object): Promise<Record<string, unknown>> {
  const response = await fetch(`http://${firstMember.endpoint}/v3/${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
  });
  return (await response.json()) as Record<string, unknown>;
}

interface Scrape {
  readonly types: ReadonlyMap<string, string>;
  /** `value('name', { label: 'value' })` returns the first series with these labels. */
  value(name: string, labels?: Readonly<Record<string, string>>): number | undefined;
  readonly series: readonly { readonly name: string; readonly labels: Readonly<Record<string, string>> }[];
}

async function scrape(endpoint: string): Promise<Scrape> {
  const types = new Map<string, string>();
  const series: { name: string; labels: Record<string, string>; value: number }[] = [];
  for (const line of (await (await fetch(`http://${endpoint}/metrics`)).text()).split('\n')) {
    const [, typeName, type] = /^# TYPE (\S+) (\S+)$/.exec(line) ?? [];
    if (typeName !== undefined) types.set(typeName, type!);
    const [, name, inner = '', value] = /^(\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
    if (name === undefined) continue;
    const labels = Object.fromEntries([...inner.matchAll(/(\w+)="([^"]*)"/g)].map(([, label, text]) => [label, text]));
    series.push({ name, labels, value: Number(value!.replace('+Inf', 'Infinity')) });
  }
  return {
    types,
    series,
    value: (metricName, labels = {}) =>
      series.find(
        (entry) =>
          entry.name === metricName && Object.entries(labels).every(([label, value]) => entry.labels[label] === value),
      )?.value,
  };
}

async function probe(endpoint: string, path: string): Promise<{ status: number; text: string }> {
  const response = await fetch(`http://${endpoint}${path}`);
  return { status: response.status, text: (await response.text()).trim() };
}

describe('metrics', () => {
  it("have etcd's names, types, labels and buckets", async () => {
    const scrapes = await Promise.all([firstMember, secondMember].map(({ endpoint }) => scrape(endpoint)));
    const series = scrapes.flatMap((result) => result.series);
    const mismatches: object[] = [];
    for (const { name, type, labels, buckets } of ETCD_METRICS) {
      const found = scrapes[0]!.types.get(name);
      if (found !== type) mismatches.push({ name, type: found });
      const matching = series.filter((entry) => entry.name.replace(/_(bucket|sum|count)$/, '') === name);
      const labelSets = matching.map((entry) => Object.keys(entry.labels).filter((label) => label !== 'le'));
      const mismatched = labelSets.find((names) => names.sort().join() !== [...labels].sort().join());
      if (mismatched !== undefined) mismatches.push({ name, labels: mismatched });
      if (buckets === undefined || matching.length === 0) continue;
      const bounds = new Set(matching.map((entry) => entry.labels.le));
      const hasBothBounds = bounds.has(String(buckets.first)) && bounds.has(String(buckets.last));
      if (!hasBothBounds || bounds.size <= buckets.count) mismatches.push({ name, bounds: [...bounds] });
    }
    expect(mismatches).toEqual([]);
  });

  it('count a snapshot sent to a new member on both sender and receiver', async () => {
    const [sent, received] = await Promise.all([firstMember, secondMember].map(({ endpoint }) => scrape(endpoint)));
    expect(sent!.value('etcd_network_snapshot_send_success')).toBeGreaterThan(0);
    expect(sent!.value('etcd_network_snapshot_send_inflights_total')).toBe(0);
    expect(received!.value('etcd_network_snapshot_receive_success')).toBeGreaterThan(0);
    expect(received!.value('etcd_network_snapshot_receive_total_duration_seconds_count')).toBeGreaterThan(0);
    expect(received!.value('etcd_snap_db_save_total_duration_seconds_count')).toBeGreaterThan(0);
  });
});

describe('metrics and probes agree', () => {
  it('for a learner', async () => {
    expect(await probe(secondMember.endpoint, '/health')).toMatchObject({ status: 200 });
    expect((await probe(secondMember.endpoint, '/readyz')).text).toContain('[-]non_learner failed');
    const metrics = await scrape(secondMember.endpoint);
    expect({
      learner: metrics.value('etcd_server_is_learner'),
      hasLeader: metrics.value('etcd_server_has_leader'),
      ready: metrics.value('etcd_server_healthcheck', { type: 'readyz', name: 'non_learner' }),
    }).toEqual({ learner: 1, hasLeader: 1, ready: 0 });
  });

  it('when the store is full, and when it is only large on disk', async () => {
    const value = Buffer.alloc(10_000).toString('base64');
    const computeQuotaUsage = (metrics: Scrape) =>
      metrics.value('etcd_mvcc_db_total_size_in_bytes')! / metrics.value('etcd_server_quota_backend_bytes')!;
    // The quota is checked periodically, so the number of puts before the first rejection varies.
    while (!('code' in (await call('kv/put', { key: 'aw==', value }))));
    await expect
      .poll(async () => (await probe(firstMember.endpoint, '/health')).text, POLL_OPTIONS)
      .toBe('{"health":"false","reason":"ALARM NOSPACE"}');
    const full = await scrape(firstMember.endpoint);
    expect(full.value('etcd_debugging_server_alarms', { alarm_type: 'NOSPACE' })).toBe(1);
    expect(computeQuotaUsage(full)).toBeGreaterThan(0.9);
    const { header } = (await call('kv/range', { key: 'aw==' })) as { header: { revision: string } };
    await call('kv/compaction', { revision: header.revision, physical: true });
    await expect.poll(async () => (await probe(firstMember.endpoint, '/health')).status, POLL_OPTIONS).toBe(200);
    const compacted = await scrape(firstMember.endpoint);
    expect(computeQuotaUsage(compacted)).toBeLessThan(0.2);
    expect(compacted.value('etcd_debugging_server_alarms')).toBeUndefined();
    const status = await call('maintenance/status', {});
    expect(Number(status.dbSize)).toBe(compacted.value('etcd_mvcc_db_total_size_in_bytes'));
    // The file retains the freed pages for reuse.
    expect(compacted.value('roster_db_file_bytes')).toBeGreaterThan(compacted.value('roster_store_used_bytes')!);
  });

  it('when a member has lost its peers or is waiting for them at startup', async () => {
    const { members } = (await call('cluster/member/list', {})) as { members: { ID: string; isLearner?: boolean }[] };
    const ID = members.find(({ isLearner }) => isLearner === true)!.ID;
    await expect.poll(async () => 'code' in (await call('cluster/member/promote', { ID })), POLL_OPTIONS).toBe(false);
    expect((await scrape(firstMember.endpoint)).value('etcd_server_learner_promote_successes')).toBe(1);
    await firstMember.kill();
    await expect
      .poll(async () => (await probe(secondMember.endpoint, '/health')).text, POLL_OPTIONS)
      .toBe('{"health":"false","reason":"RAFT NO LEADER"}');
    expect((await scrape(secondMember.endpoint)).value('etcd_server_has_leader')).toBe(0);
    expect(await probe(secondMember.endpoint, '/livez')).toMatchObject({ status: 200 });
    await secondMember.kill();
    secondMember.launch(['--listen-metrics-urls', `http://${metricsEndpoint}`]);
    const probeHealth = () => probe(metricsEndpoint, '/health').catch(() => undefined);
    await expect
      .poll(probeHealth, POLL_OPTIONS)
      .toMatchObject({ status: 503, text: expect.stringContaining('RAFT NO LEADER') });
    expect((await scrape(metricsEndpoint)).value('etcd_server_has_leader')).toBe(0);
  });
});
