/** Roster, set up as its manual describes, but without systemd. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { resolveEntryPoint } from '../support/programs.ts';
import type { Daemon, IsolatedHost } from '../support/site-host.ts';
import { type DayProxy, KEY_FILE, PROXIES, startBalancer } from './balancer.ts';
import { deployContainers, scaleContainers, startContainers } from './compose.ts';
import { APPLICATION_COMMAND, startEngine } from './docker.ts';
import type { DayRelease } from './journal.ts';
import { formatHostName } from './outcomes.ts';
import { startAuthority } from './pebble.ts';
import { APPLICATION_PORT, CHECK_INTERVAL, type DayHosts, type Platform, readVersion } from './platform.ts';

const CONFIG_PREFIX = '/config/api/';
const RESTART_ALWAYS = ['sh', '-c', 'while :; do "$@"; sleep 2; done', 'sh'];

export async function startRosterPlatform(hosts: DayHosts, proxy: DayProxy, cgroup: string): Promise<Platform> {
  const { members, balancers, workers } = hosts;
  const endpoints = members.map(({ address }) => `http://${address}:2379`).join();
  for (const host of Object.values(hosts).flat()) installCommands(host, endpoints);
  const operator = balancers[0]!;
  const rosterctl = (...args: string[]): Promise<string> => operator.read('rosterctl', ...args);
  const deploy = async (release: DayRelease): Promise<void> => {
    for (const host of workers) await deployContainers(host, release);
  };
  const publish = async (release: DayRelease, ...flags: string[]): Promise<void> => {
    await rosterctl('config', 'publish', CONFIG_PREFIX, `release=${release}`, '-m', release, ...flags);
  };

  const stores = members.map((host) => startMember(host, members));
  await Promise.all(workers.map((host) => startEngine(host, cgroup)));
  await rosterctl('config', 'encrypt', '--secret-key-file', KEY_FILE, '--new-key', 'k1');
  await publish('first');
  const agents = new Map<IsolatedHost, Daemon>();
  for (const host of workers) agents.set(host, await startWorker(host));
  const authority = await startAuthority(members[0]!);
  const renderers = new Map<IsolatedHost, Daemon>();
  for (const host of balancers) renderers.set(host, await startBalancer(host, proxy, endpoints, authority));

  return {
    ca: authority.root,
    versions: [
      `Roster ${await readVersion(operator, 'roster', '--version')}`,
      `${PROXIES[proxy].title} ${await readVersion(operator, ...PROXIES[proxy].version)}`,
    ],
    renewsCertificates: true,
    deploy,
    tryDeploy: (release) =>
      deploy(release).then(
        () => true,
        async (error: unknown) => {
          if (!(await rosterctl('events', 'web')).includes('Rejected the new instances')) throw error;
          return false;
        },
      ),
    scale: async (perHost, targets) => {
      await Promise.all(targets.map((host) => scaleContainers(host, perHost)));
    },
    publish,
    rollOut: (release) => publish(release, '--wait'),
    rollBack: async () => {
      await rosterctl('config', 'rollback', CONFIG_PREFIX, '--wait');
    },
    async killLeader() {
      const rows = (await rosterctl('endpoint', 'status')).split('\n').map((row) => row.split(', '));
      await stores[rows.findIndex((row) => row.includes('true'))]!.stop('SIGKILL');
    },
    killAgent: (host) => kill(agents.get(host)!),
    killRenderer: (host) => kill(renderers.get(host)!),
  };
}

async function kill(daemon: Daemon): Promise<() => void> {
  await daemon.stop('SIGKILL');
  return () => daemon.start();
}

function installCommands({ directory }: IsolatedHost, endpoints: string): void {
  mkdirSync(`${directory}/bin`);
  for (const [name, program] of [
    ['roster', 'server'],
    ['rosterctl', 'ctl'],
  ] as const) {
    const script = `#!/bin/sh\nETCDCTL_ENDPOINTS=${endpoints} exec '${process.execPath}' '${resolveEntryPoint(program)}' "$@"\n`;
    writeFileSync(`${directory}/bin/${name}`, script, { mode: 0o755 });
  }
}

function startMember(host: IsolatedHost, members: readonly IsolatedHost[]): Daemon {
  const [clientUrl, peerUrl] = [`http://${host.address}:2379`, `http://${host.address}:2380`];
  return host.start('member', [
    'roster',
    'serve',
    `--name=${host.name}`,
    `--listen-client-urls=${clientUrl}`,
    `--advertise-client-urls=${clientUrl}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=${members.map(({ name, address }) => `${name}=http://${address}:2380`).join()}`,
  ]);
}

/** Returns the host's agent. */
async function startWorker(host: IsolatedHost): Promise<Daemon> {
  const { name, address } = host;
  await startContainers(host);
  host.start('api', [
    ...RESTART_ALWAYS,
    'env',
    'SERVICE=api',
    `HOST_NAME=${name}`,
    `PORT=${APPLICATION_PORT}`,
    'roster',
    'registrator',
    'exec',
    '--name=api',
    `--ip=${address}`,
    `--route=${formatHostName('api')}`,
    '--check-http=/health',
    `--check-interval=${CHECK_INTERVAL}`,
    `--check-timeout=${CHECK_INTERVAL}`,
    `--config=${CONFIG_PREFIX}`,
    '--drain=5s',
    '--',
    ...APPLICATION_COMMAND,
  ]);
  return host.start('agent', ['roster', 'registrator', `--ip=${address}`, '--state-dir=agent']);
}
