/** What the script needs from a system under test, and the hosts on which the system runs. */
import { createBridge, IsolatedHost } from '../support/site-host.ts';
import { type DayRelease, SERVICES } from './journal.ts';
import { formatHostName } from './outcomes.ts';

export const APPLICATION_PORT = 8080;
/** Both systems check each instance this often, and allow a check this long. */
export const CHECK_INTERVAL = '2s';

export interface DayHosts {
  /** Roster's members, or Swarm's managers. */
  readonly members: readonly IsolatedHost[];
  readonly balancers: readonly IsolatedHost[];
  readonly workers: readonly IsolatedHost[];
}

/** A system lacks the optional parts for which it has no counterpart. */
export interface Platform {
  /** The root of the certificates that the load balancers present, in PEM format. */
  readonly ca: string;
  /** The versions of the programs that route requests. */
  readonly versions: readonly string[];
  readonly renewsCertificates: boolean;
  /** Replaces the containers of `web`. */
  deploy(release: DayRelease): Promise<void>;
  /** Like `deploy`, but resolves with false if the system has rejected the release. */
  tryDeploy(release: DayRelease): Promise<boolean>;
  /** Runs `perHost` containers of `web` for each of `workers`. */
  scale(perHost: number, workers: readonly IsolatedHost[]): Promise<void>;
  /** Starts a rolling restart of `api`. */
  publish(release: DayRelease): Promise<void>;
  /** Like `publish`, but waits until the restart is complete. */
  rollOut(release: DayRelease): Promise<void>;
  /** Undoes the last release, unless the system has already done so. */
  rollBack(): Promise<void>;
  killLeader(): Promise<void>;
  /** These two return a function that starts the process again. */
  readonly killAgent?: (worker: IsolatedHost) => Promise<() => void>;
  readonly killRenderer?: (balancer: IsolatedHost) => Promise<() => void>;
}

export async function createHosts(): Promise<DayHosts> {
  await createBridge();
  const create = (role: string, count: number, octet: number): Promise<IsolatedHost[]> =>
    Promise.all(Array.from({ length: count }, (_, i) => IsolatedHost.create(`${role}${i + 1}`, octet + i + 1)));
  const hosts = {
    members: await create('member', 3, 10),
    balancers: await create('lb', 2, 20),
    workers: await create('worker', 3, 30),
  };
  const names = SERVICES.map(formatHostName).join(' ');
  const records = ['127.0.0.1 localhost', ...hosts.balancers.map(({ address }) => `${address} ${names}`)];
  for (const host of Object.values(hosts).flat()) {
    await host.isolateFiles();
    await host.run('sh', '-c', 'echo "$1" > /etc/hosts && : > /etc/resolv.conf', 'sh', records.join('\n'));
  }
  return hosts;
}

/** Returns the first version number in a program's output. */
export async function readVersion(host: IsolatedHost, ...command: string[]): Promise<string> {
  return /\d+\.\d+\.\d+/.exec(await host.read('sh', '-c', '"$@" 2>&1', 'sh', ...command))?.[0] ?? 'unknown';
}
