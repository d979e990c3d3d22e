/** Runs the services in compose.yaml, with their configured settings, through the Docker Engine API. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';
import type { RunningDocker } from '../support/docker.ts';

const COMPOSE_DIRECTORY = fileURLToPath(new URL('../../packaging/docker/', import.meta.url));
export const NETWORK = 'roster_default';
const NS_PER_S = 1e9;

interface Service {
  image: string;
  command: string[];
  environment: Record<string, string>;
  read_only: boolean;
  cap_drop: string[];
  security_opt: string[];
  user?: string;
  ports?: string[];
  volumes?: string[];
  healthcheck?: { test: string[]; interval: string; start_period: string };
}

interface ComposeFile {
  name: string;
  services: Record<string, Service>;
  volumes: Record<string, null>;
}

export function readCompose(): ComposeFile {
  const text = readFileSync(`${COMPOSE_DIRECTORY}compose.yaml`, 'utf8').replace(/\$\{\w+:-(.*?)\}/g, '$1');
  return parse(text, { merge: true }) as ComposeFile;
}

export interface ContainerInspection {
  State: { ExitCode: number; Health?: { Status: string } };
  RestartCount: number;
  Config: { User: string };
  NetworkSettings: { Networks: Record<string, { IPAddress: string; Gateway: string }> };
}

export async function inspect(docker: RunningDocker, name: string): Promise<ContainerInspection> {
  return (await docker.api('GET', `/containers/${name}/json`)) as ContainerInspection;
}

const toVolumeName = (name: string): string => `roster_${name}`;

/** Returns the host directory that backs a volume. */
export async function findVolumePath(docker: RunningDocker, name: string): Promise<string> {
  return ((await docker.api('GET', `/volumes/${toVolumeName(name)}`)) as { Mountpoint: string }).Mountpoint;
}

/** Returns the container name that Compose assigns to a service. */
export const toContainerName = (service: string): string => `roster-${service}-1`;

/** Creates the network and starts all services. Resolves with the container names. */
export async function startServices(docker: RunningDocker): Promise<string[]> {
  const { services } = readCompose();
  await docker.api('POST', '/networks/create', { Name: NETWORK, Driver: 'bridge' });
  for (const [name, service] of Object.entries(services)) {
    const container = toContainerName(name);
    await docker.api(
      'POST',
      `/containers/create?name=${container}`,
      buildContainerConfig(name, service, docker.socketPath),
    );
    await docker.api('POST', `/containers/${container}/start`);
  }
  return Object.keys(services).map(toContainerName);
}

function buildContainerConfig(name: string, service: Service, socketPath: string): object {
  const toNanoseconds = (text: string) => Number.parseInt(text, 10) * NS_PER_S;
  const { healthcheck, ports = [], volumes = [] } = service;
  // Mount the test engine's socket into the containers. Paths are relative to compose.yaml.
  const binds = volumes.map((volume) =>
    volume
      .replace(/^\/var\/run\/docker\.sock/, socketPath)
      .replace(/^\.[^:]*/, (path) => resolve(COMPOSE_DIRECTORY, path))
      .replace(/^[\w-]+(?=:)/, toVolumeName),
  );
  const published = ports.map((port) => `${port.split(':').at(-1)}/tcp`);
  return {
    Image: service.image,
    Cmd: service.command,
    Env: Object.entries(service.environment).map(([variable, value]) => `${variable}=${value}`),
    ExposedPorts: Object.fromEntries(published.map((port) => [port, {}])),
    ...(service.user === undefined ? {} : { User: service.user }),
    ...(healthcheck === undefined
      ? {}
      : {
          Healthcheck: {
            Test: healthcheck.test,
            Interval: toNanoseconds(healthcheck.interval),
            StartPeriod: toNanoseconds(healthcheck.start_period),
          },
        }),
    HostConfig: {
      NetworkMode: NETWORK,
      ReadonlyRootfs: service.read_only,
      CapDrop: service.cap_drop,
      SecurityOpt: service.security_opt,
      Binds: binds,
      PortBindings: Object.fromEntries(published.map((port) => [port, [{ HostIp: '127.0.0.1', HostPort: '' }]])),
    },
    NetworkingConfig: { EndpointsConfig: { [NETWORK]: { Aliases: [name] } } },
  };
}
