import { execFile, spawn } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { EventEmitter, once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runRegistrator } from '../../../../registrator/cli/cli.ts';
import { Prometheus } from '../../../server/api/monitoring/prometheus.ts';
import { requirePeers } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';
import { createRecordingLog, type RunningStore, startStore } from '../../store.ts';
import { eventually } from '../../wait.ts';

/** More instances than fit in one UDP response. */
const LARGE_INSTANCE_COUNT = 100;

describe('an agent that serves the API and DNS', () => {
  const signals = new EventEmitter();
  let store: RunningStore;
  let api: string;
  let dnsPort: number;
  let metricsPort: number;
  let status: Promise<number>;

  beforeAll(async () => {
    store = await startStore();
    const apiPort = await freePort();
    api = `http://127.0.0.1:${apiPort}`;
    dnsPort = await freePort();
    metricsPort = await freePort();
    status = runRegistrator(
      [
        '--no-docker',
        '--endpoints',
        store.endpoint,
        '--hostname',
        'h1',
        '--ip',
        '127.0.0.1',
        '--layout',
        'json',
        '--api',
        String(apiPort),
        '--dns-listen',
        String(dnsPort),
        '--dns-domain',
        'example.org',
        '--listen',
        String(metricsPort),
      ],
      { env: {}, signals, log: createRecordingLog() },
    );
    await eventually('the API answers', () =>
      fetch(`${api}/ready`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
    await register({ name: 'web', id: 'a', port: apiPort, tags: ['metrics'], attrs: { zone: 'eu' } });
    await register({ name: 'web', id: 'b', ip: 'fd00::1', port: 81 });
    await Promise.all(
      Array.from({ length: LARGE_INSTANCE_COUNT }, (_, i) =>
        register({ name: 'many', ip: `10.0.0.${i}`, port: 1 + i }),
      ),
    );
  });
  afterAll(async () => {
    signals.emit('SIGTERM');
    expect(await status).toBe(0);
    await store?.stop();
  });

  async function register(service: object): Promise<void> {
    const response = await fetch(`${api}/services`, { method: 'POST', body: JSON.stringify(service) });
    // A slow machine may return 202, in which case the write reaches the store later.
    expect(response.ok).toBe(true);
  }

  it('counts queries in its metrics', async () => {
    const resolver = new Resolver();
    resolver.setServers([`127.0.0.1:${dnsPort}`]);
    await eventually('an address', () => resolver.resolve4('web.service.example.org').catch(() => undefined));
    await expect(resolver.resolveTxt('none.service.example.org')).rejects.toThrow('ENOTFOUND');
    const metrics = await fetch(`http://127.0.0.1:${metricsPort}/metrics`).then((response) => response.text());
    const name = 'roster_registrator_dns_queries_total';
    expect(metrics).toMatch(new RegExp(`^${name}{transport="udp",type="A",outcome="NOERROR"} [1-9]`, 'm'));
    expect(metrics).toMatch(new RegExp(`^${name}{transport="udp",type="TXT",outcome="NXDOMAIN"} [1-9]`, 'm'));
  });

  it('answers dig queries for every record type over UDP and TCP', async (context) => {
    const { dig } = requirePeers(context, 'dig');
    const runDig = async (...args: string[]): Promise<string> => {
      const { stdout } = await promisify(execFile)(dig, ['@127.0.0.1', '-p', String(dnsPort), '+nocookie', ...args]);
      return stdout;
    };
    const runDigShort = async (...args: string[]) => (await runDig('+short', ...args)).trim().split('\n').sort();
    await eventually(
      'all services',
      async () =>
        (await runDigShort('many.example.org', '+tcp', 'many.service.example.org')).length >= LARGE_INSTANCE_COUNT,
    );
    const web = 'web.service.example.org';
    expect(await runDigShort(web, 'A')).toEqual(['127.0.0.1']);
    expect(await runDigShort(web, 'AAAA')).toEqual(['fd00::1']);
    expect(await runDigShort(`metrics.${web}`, 'TXT')).toEqual(['"id=a" "tag=metrics" "zone=eu"']);
    expect(await runDigShort('_web._tcp.service.example.org', 'SRV')).toEqual(
      [
        `1 1 ${new URL(api).port} 7f000001.addr.example.org.`,
        '1 1 81 fd000000000000000000000000000001.addr.example.org.',
      ].sort(),
    );
    expect(await runDigShort('-x', 'fd00::1')).toEqual(['web.service.example.org.']);
    expect(await runDig('example.org', 'SOA')).toMatch(
      /status: NOERROR.*flags: qr aa.*ns\.example\.org\. hostmaster\.example\.org\./s,
    );
    // dig retries a truncated query over TCP unless +ignore is set.
    const truncated = await runDig('+ignore', 'many.service.example.org');
    expect(truncated).toMatch(/flags: qr aa tc.*udp: 1232/s);
    expect(truncated).not.toContain('malformed');
    expect(await runDig('many.service.example.org')).toMatch(
      new RegExp(`Truncated, retrying in TCP.*ANSWER: ${LARGE_INSTANCE_COUNT},`, 's'),
    );
    expect(await runDig('nothing.service.example.org')).toMatch(/status: NXDOMAIN.*SOA/s);
    expect(await runDig('example.com')).toMatch(/status: REFUSED/);
  });

  it("fills HAProxy's server-template with all instances, and keeps them active", async (context) => {
    const { haproxy } = requirePeers(context, 'haproxy');
    const directory = await mkdtemp(join(tmpdir(), 'roster-haproxy-'));
    const [config, statsPort] = [join(directory, 'haproxy.cfg'), await freePort()];
    await writeFile(
      config,
      `resolvers agent
        nameserver agent 127.0.0.1:${dnsPort}
        accepted_payload_size 8192
      listen many
        mode http
        bind 127.0.0.1:${statsPort}
        stats uri /stats
        server-template s ${LARGE_INSTANCE_COUNT} _many._tcp.service.example.org resolvers agent resolve-prefer ipv4 init-addr none\n`,
    );
    const child = spawn(haproxy, ['-db', '-f', config], { stdio: 'ignore' });
    const exited = once(child, 'exit');
    const read = async (port: number, path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).text();
    const countActiveServers = async () =>
      (await read(statsPort, '/stats;csv')).match(/^many,s\d+,.*,no check,/gm)?.length;
    const countSrvQueries = async () =>
      Number(/"udp",type="SRV",outcome="NOERROR"} (\d+)/.exec(await read(metricsPort, '/metrics'))?.[1]);
    try {
      await expect.poll(countActiveServers).toBe(LARGE_INSTANCE_COUNT);
      const before = await countSrvQueries();
      await expect.poll(countSrvQueries).toBeGreaterThan(before + 1);
      expect(await countActiveServers()).toBe(LARGE_INSTANCE_COUNT);
    } finally {
      child.kill('SIGKILL');
      await exited;
      await rm(directory, { recursive: true });
    }
  });

  it('provides scrape targets to Prometheus', async (context) => {
    const { prometheus: program } = requirePeers(context, 'prometheus');
    const relabel_configs = [
      { source_labels: ['__meta_roster_service'], target_label: 'service' },
      { source_labels: ['__meta_roster_attr_zone'], target_label: 'zone' },
    ];
    const http_sd_configs = [{ url: `${api}/sd/prometheus?tag=metrics`, refresh_interval: '1s' }];
    const prometheus = await Prometheus.start(program, { roster: { http_sd_configs, relabel_configs } });
    try {
      await expect
        .poll(() => prometheus.query('up'))
        .toMatchObject([{ value: 1, labels: { service: 'web', zone: 'eu', instance: new URL(api).host } }]);
      expect(await prometheus.query('roster_registrator_store_up')).toMatchObject([{ value: 1 }]);
    } finally {
      await prometheus.stop();
    }
  });
});
