/** Starts a proxy with numbered routes: under `roster confd --proxy`, or Traefik with its file provider. */
import { openSync } from 'node:fs';
import { mkdir, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { rpcs } from '../../core/rpc/table.ts';
import type { InstanceDefinition } from '../../model/services/instance.ts';
import {
  DEFAULT_PREFIXES,
  formatInstanceKey,
  INSTANCE_LAYOUTS,
  serializeInstance,
} from '../../model/services/layout.ts';
import { sendInBatches } from '../support/batches.ts';
import { steadyPort } from '../support/ports.ts';
import { type StartProgramOptions, startProgram, startRoster } from '../support/programs.ts';
import { startServers } from '../support/servers.ts';
import { formatHost, formatService, type ProxyPort } from './application.ts';
import { CERTIFICATE_DIRECTORY, createCertificates, resolveCertificate } from './certificates.ts';
import { listDescendants } from './processes.ts';
import { CHANGES, type RoutingTrial, TRIAL_DIRECTORY } from './trial.ts';

const STATE_DIRECTORY = join(TRIAL_DIRECTORY, 'state');

const LOOPBACK = '127.0.0.1';

type Address = Pick<InstanceDefinition, 'ip' | 'port'>;

export interface BenchmarkedProxy extends ProxyPort {
  /** The process that applies route changes: the renderer, or Traefik itself. */
  readonly controllerPid: number;
  /** The proxy's own processes, starting with its main process. */
  listPids(): number[];
  /** Gives host number `n` an instance, and its route if it has none. Does not wait until they are served. */
  addInstance(n: number, ip?: string): Promise<void>;
}

/** Does not wait until the routes are served. The processes end with the sandbox. */
export async function startProxy(
  trial: RoutingTrial,
  applicationPort: number,
  ip = LOOPBACK,
): Promise<BenchmarkedProxy> {
  if (trial.https) await createCertificates(listNumbers(trial.hosts + CHANGES));
  const options = { quiet: true, stderrFd: trial.logFile === undefined ? undefined : openSync(trial.logFile, 'w') };
  return (trial.proxy === 'traefik' ? startTraefik : startRenderer)(trial, { ip, port: applicationPort }, options);
}

const listNumbers = (count: number): number[] => Array.from({ length: count }, (_, n) => n);

async function startRenderer(
  { proxy, hosts, https }: RoutingTrial,
  application: Address,
  options: StartProgramOptions,
): Promise<BenchmarkedProxy> {
  const { members } = await startServers('roster', 1);
  const endpoint = `http://127.0.0.1:${members[0]!.port}`;
  const register = (numbers: readonly number[], ip = application.ip): Promise<void> =>
    sendInBatches('POST', `${endpoint}${rpcs.txn.http[0]}`, numbers, (batch) => ({
      success: batch.flatMap((n) => buildPuts(n, application.port, ip)),
    }));
  await register(listNumbers(hosts));
  const [httpPort, httpsPort] = [await steadyPort(), await steadyPort()];
  const args = ['confd', '--endpoints', endpoint, '--proxy', proxy, '--allow-loopback', '--state-dir', STATE_DIRECTORY];
  args.push('--proxy-http-port', `${httpPort}`, '--proxy-https-port', `${httpsPort}`);
  if (https) args.push('--certificate-dir', CERTIFICATE_DIRECTORY);
  const { pid } = await startRoster(args, options);
  return {
    port: https ? httpsPort : httpPort,
    https,
    controllerPid: pid,
    listPids: () => listDescendants(pid),
    addInstance: (n, ip) => register([n], ip),
  };
}

export function buildPuts(n: number, port: number, ip = LOOPBACK): object[] {
  const instance: InstanceDefinition = {
    name: formatService(n),
    id: ip,
    ip,
    port,
    protocol: 'tcp',
    state: 'up',
    tags: [],
    attrs: {},
    routes: [formatHost(n)],
    origin: 'program:bench',
  };
  return INSTANCE_LAYOUTS.map((layout) => ({
    request_put: {
      key: btoa(formatInstanceKey(DEFAULT_PREFIXES[layout], instance)),
      value: btoa(serializeInstance(layout, instance)!),
    },
  }));
}

async function startTraefik(
  { hosts, https }: RoutingTrial,
  application: Address,
  options: StartProgramOptions,
): Promise<BenchmarkedProxy> {
  const directory = join(TRIAL_DIRECTORY, 'dynamic');
  const routers: Record<string, object> = {};
  const services: Record<string, { loadBalancer: { servers: object[] } }> = {};
  const tls = https ? { certificates: listNumbers(hosts + CHANGES).map(resolveCertificate) } : undefined;
  const declare = async (numbers: readonly number[], ip = application.ip): Promise<void> => {
    for (const n of numbers) {
      const service = formatService(n);
      routers[service] = { rule: `Host(\`${formatHost(n)}\`)`, service, tls: tls && {} };
      services[service] ??= { loadBalancer: { servers: [] } };
      services[service].loadBalancer.servers.push({ url: `http://${ip}:${application.port}` });
    }
    // Written outside the watched directory, so that Traefik sees one complete change. JSON is valid YAML.
    const staged = join(TRIAL_DIRECTORY, 'routes.yml');
    await writeFile(staged, JSON.stringify({ http: { routers, services }, tls }));
    await rename(staged, join(directory, 'routes.yml'));
  };
  await mkdir(directory);
  await declare(listNumbers(hosts));
  const port = await steadyPort();
  const args = [`--entrypoints.web.address=127.0.0.1:${port}`, `--providers.file.directory=${directory}`];
  const { pid } = await startProgram('traefik', [...args, '--global.checknewversion=false'], options);
  return { port, https, controllerPid: pid, listPids: () => [pid], addInstance: (n, ip) => declare([n], ip) };
}
