/** The containers of `web` on one host, which Docker Compose runs and the agent registers. */
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import type { IsolatedHost } from '../support/site-host.ts';
import { APPLICATION_COMMAND, APPLICATION_VOLUMES, IMAGE } from './docker.ts';
import type { DayRelease } from './journal.ts';
import { formatHostName } from './outcomes.ts';
import { APPLICATION_PORT, CHECK_INTERVAL } from './platform.ts';

export async function startContainers(host: IsolatedHost): Promise<void> {
  const plugins = `${host.directory}/.docker/cli-plugins`;
  mkdirSync(plugins, { recursive: true });
  symlinkSync(await host.read('sh', '-c', 'command -v docker-compose'), `${plugins}/docker-compose`);
  writeComposeFile(host, 'first');
  await scaleContainers(host, 1);
}

/** A failed deploy restores the Compose file, from which later events start containers. */
export async function deployContainers(host: IsolatedHost, release: DayRelease): Promise<void> {
  const path = `${host.directory}/compose.yaml`;
  const previous = readFileSync(path);
  writeComposeFile(host, release);
  await host.run('rosterctl', 'deploy', 'web').catch((error: unknown) => {
    writeFileSync(path, previous);
    throw error;
  });
}

function writeComposeFile({ name, address, directory }: IsolatedHost, release: DayRelease): void {
  const web = {
    image: IMAGE,
    command: APPLICATION_COMMAND,
    volumes: APPLICATION_VOLUMES,
    environment: { SERVICE: 'web', HOST_NAME: name, RELEASE: release, PORT: APPLICATION_PORT },
    ports: [`${address}::${APPLICATION_PORT}`],
    restart: 'always',
    labels: {
      'roster.name': 'web',
      'roster.route': formatHostName('web'),
      'roster.check.http': '/health',
      'roster.check.interval': CHECK_INTERVAL,
      'roster.check.timeout': CHECK_INTERVAL,
    },
  };
  writeFileSync(`${directory}/compose.yaml`, JSON.stringify({ name: 'shop', services: { web } }));
}

export async function scaleContainers(host: IsolatedHost, count: number): Promise<void> {
  const surplus = (await host.read('docker', 'ps', '--quiet')).split('\n').slice(count);
  if (surplus.length === 0)
    return host.run('docker', 'compose', 'up', '--detach', '--no-recreate', `--scale=web=${count}`);
  await host.run('rosterctl', 'service', 'drain', 'web', ...surplus, '--wait');
  await host.run('docker', 'stop', ...surplus);
  await host.run('docker', 'rm', ...surplus);
}
