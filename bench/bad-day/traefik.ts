/**
 * Traefik on Docker Swarm, which is how its documentation spans hosts without Kubernetes. Swarm also supplies rolling
 * updates. The method in bench/README.md gives the reason for each setting.
 */
import { realpathSync, writeFileSync } from 'node:fs';
import { issueCertificate } from '../../server/transport/tls/issue.ts';
import { type IsolatedHost, SITE_DIRECTORY } from '../support/site-host.ts';
import { waitFor } from '../support/wait-for.ts';
import { APPLICATION_COMMAND, APPLICATION_VOLUMES } from './docker.ts';
import { type DayRelease, type DayService, SERVICES } from './journal.ts';
import { formatHostName } from './outcomes.ts';
import { APPLICATION_PORT, CHECK_INTERVAL, type DayHosts, type Platform, readVersion } from './platform.ts';
import { API_PORT, buildService, NETWORK, startSwarm } from './swarm.ts';

const DYNAMIC_FILE = `${SITE_DIRECTORY}/traefik.yaml`;
/** Roster's default for `--min-healthy`. */
const UPDATE_DELAY = '15s';
const UPDATE_TIMEOUT_MS = 180_000;
const POLL_MS = 1_000;

export async function startTraefikPlatform(hosts: DayHosts, cgroup: string): Promise<Platform> {
  const { members, balancers } = hosts;
  const [leader, operator] = members as [IsolatedHost, IsolatedHost];
  const managers = await startSwarm(hosts, cgroup);
  const service = (...args: string[]): Promise<string> => operator.read('docker', 'service', ...args);
  const update = (name: DayService, release: DayRelease): Promise<string> =>
    service('update', '--detach', '--no-resolve-image', `--env-add=RELEASE=${release}`, name);
  const readState = (name: DayService): Promise<string> =>
    service('inspect', '--format={{with .UpdateStatus}}{{.State}}{{end}}', name);
  const awaitUpdate = async (name: DayService): Promise<void> => {
    const hasCompleted = async (): Promise<boolean> => (await readState(name)).endsWith('completed');
    if (!(await waitFor(hasCompleted, UPDATE_TIMEOUT_MS, POLL_MS)))
      throw new Error(`the update of ${name} did not complete`);
  };

  const ca = await writeDynamicFile();
  const program = realpathSync(await operator.read('sh', '-c', 'command -v traefik'));
  // Traefik follows a single manager, so neither load balancer uses the leader, which is killed.
  for (const [i, host] of balancers.entries()) await service(...buildTraefikService(program, host, members[i + 1]!));
  for (const name of SERVICES) await service(...buildApplicationService(name, hosts.workers.length));

  return {
    ca,
    versions: [
      `Traefik ${await readVersion(operator, program, 'version')}`,
      `Docker ${await readVersion(operator, 'dockerd', '--version')}`,
    ],
    renewsCertificates: false,
    deploy: (release) => update('web', release).then(() => awaitUpdate('web')),
    async tryDeploy(release) {
      await update('web', release);
      await awaitUpdate('web');
      return !(await readState('web')).startsWith('rollback');
    },
    async scale(perHost, workers) {
      const scale = (): Promise<boolean> =>
        service('scale', '--detach', `web=${perHost * workers.length}`).then(
          () => true,
          () => false,
        );
      // Swarm rejects changes while it elects a leader.
      if (!(await waitFor(scale, UPDATE_TIMEOUT_MS, POLL_MS))) throw new Error('Swarm did not scale the service');
    },
    publish: async (release) => {
      await update('api', release);
    },
    rollOut: (release) => update('api', release).then(() => awaitUpdate('api')),
    async rollBack() {
      if (!(await readState('api')).startsWith('rollback')) await service('rollback', '--detach', 'api');
      await awaitUpdate('api');
    },
    async killLeader() {
      const isLeader = await operator.read(
        'docker',
        'node',
        'inspect',
        '--format={{.ManagerStatus.Leader}}',
        leader.name,
      );
      if (isLeader !== 'true')
        throw new Error('Swarm elected another leader, probably because the machine is overloaded');
      await managers[0]!.stop('SIGKILL');
    },
  };
}

/** Two instances of Traefik cannot share ACME certificates, so both get one from a file. Returns its root. */
async function writeDynamicFile(): Promise<string> {
  const ca = await issueCertificate({ subject: { CN: 'Root' }, usage: 'ca', validityDays: 1 });
  const hosts = SERVICES.map(formatHostName);
  const { cert, key } = await issueCertificate(
    { subject: { CN: 'Site' }, usage: ['serverAuth'], hosts, validityDays: 1 },
    ca,
  );
  const http = {
    middlewares: { retry: { retry: { attempts: 4, initialInterval: '100ms' } } },
  };
  writeFileSync(DYNAMIC_FILE, JSON.stringify({ http, tls: { certificates: [{ certFile: cert, keyFile: key }] } }));
  return ca.cert;
}

function buildTraefikService(program: string, host: IsolatedHost, manager: IsolatedHost): string[] {
  return buildService(
    `traefik-${host.name}`,
    [...APPLICATION_VOLUMES, `${program}:/traefik:ro`, `${DYNAMIC_FILE}:/dynamic.yaml:ro`],
    [`--constraint=node.hostname==${host.name}`, '--publish=mode=host,target=443,published=443'],
    [
      '/traefik',
      '--entrypoints.websecure.address=:443',
      '--entrypoints.websecure.http.tls=true',
      '--providers.file.filename=/dynamic.yaml',
      `--providers.swarm.endpoint=tcp://${manager.address}:${API_PORT}`,
      '--providers.swarm.exposedbydefault=false',
      `--providers.swarm.network=${NETWORK}`,
      '--providers.swarm.refreshseconds=2',
      '--serverstransport.forwardingtimeouts.dialtimeout=1s',
      '--global.checknewversion=false',
      '--accesslog=true',
    ],
  );
}

function buildApplicationService(name: DayService, replicas: number): string[] {
  const [router, balancer] = [`traefik.http.routers.${name}`, `traefik.http.services.${name}.loadbalancer`];
  const labels = [
    'traefik.enable=true',
    `${router}.rule=Host(\`${formatHostName(name)}\`)`,
    `${router}.middlewares=retry@file`,
    `${balancer}.server.port=${APPLICATION_PORT}`,
    `${balancer}.healthcheck.path=/health`,
    `${balancer}.healthcheck.interval=${CHECK_INTERVAL}`,
    `${balancer}.healthcheck.timeout=${CHECK_INTERVAL}`,
  ];
  const variables = [`SERVICE=${name}`, 'HOST_NAME={{.Node.Hostname}}', 'RELEASE=first', `PORT=${APPLICATION_PORT}`];
  return buildService(
    name,
    APPLICATION_VOLUMES,
    [
      `--replicas=${replicas}`,
      '--constraint=engine.labels.role==worker',
      ...labels.map((label) => `--label=${label}`),
      ...variables.map((variable) => `--env=${variable}`),
      `--health-cmd=busybox wget -q -O /dev/null 127.0.0.1:${APPLICATION_PORT}/health`,
      `--health-interval=${CHECK_INTERVAL}`,
      '--health-start-period=30s',
      '--update-order=start-first',
      '--update-failure-action=rollback',
      '--rollback-order=start-first',
      ...(name === 'api' ? [`--update-delay=${UPDATE_DELAY}`, `--update-monitor=${UPDATE_DELAY}`] : []),
    ],
    APPLICATION_COMMAND,
  );
}
