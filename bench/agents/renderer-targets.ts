/**
 * The renderers that `npm run bench -- renderers` compares. Each renders one file per service from that service's keys.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Client } from '../../client/index.ts';
import { startConsul } from '../support/consul-targets.ts';
import { type RunningProgram, startProgram, startRoster } from '../support/programs.ts';
import { startServers } from '../support/servers.ts';

export interface KeyStore {
  /** `host:port`. */
  readonly endpoint: string;
  /** Writes up to 64 key-value pairs in one batch. Keys start with a slash. */
  put(pairs: readonly (readonly [string, string])[]): Promise<void>;
  stop(): Promise<void>;
}

export interface RendererTarget {
  readonly name: string;
  startStore(): Promise<KeyStore>;
  /**
   * Writes the renderer's configuration to `directory`. Each service gets one file in `out`, rendered from the values
   * under /svc/NAME/. If `isShared` is set, every resource file requests all of /svc.
   */
  configure(directory: string, out: string, services: readonly string[], isShared: boolean): Promise<void>;
  start(directory: string, endpoint: string): Promise<RunningProgram>;
}

/** Allows one connection per template, plus headroom for the puts. */
const CONSUL_CONNECTIONS_MAX = 100_000;

export function createRosterTarget(): RendererTarget {
  return {
    name: 'Roster',
    startStore: startRosterStore,
    configure: writeConfdDirectory,
    start: (directory, endpoint) => startRoster(['confd', ...buildConfdFlags(directory, endpoint)]),
  };
}

export function createConfdTarget(program: string): RendererTarget {
  return {
    name: 'confd',
    startStore: startRosterStore,
    configure: writeConfdDirectory,
    start: (directory, endpoint) => startProgram(program, buildConfdFlags(directory, endpoint)),
  };
}

export function createConsulTemplateTarget(program: string, consul: string): RendererTarget {
  return {
    name: 'consul-template',
    startStore: () => startConsulStore(consul),
    async configure(directory, out, services) {
      const template = services.map((service) => ({
        contents: `{{range ls "svc/${service}"}}server {{.Value}};\n{{end}}`,
        destination: join(out, service),
      }));
      await writeFile(join(directory, 'config.json'), JSON.stringify({ template }));
    },
    start: (directory, endpoint) =>
      startProgram(program, ['-config', join(directory, 'config.json'), '-consul-addr', endpoint, '-log-level', 'err']),
  };
}

function buildConfdFlags(directory: string, endpoint: string): string[] {
  return ['-watch', '-backend', 'etcdv3', '-confdir', directory, '-node', `http://${endpoint}`, '-log-level', 'error'];
}

async function writeConfdDirectory(
  directory: string,
  out: string,
  services: readonly string[],
  isShared: boolean,
): Promise<void> {
  for (const name of ['conf.d', 'templates']) await mkdir(join(directory, name));
  for (const service of services) {
    const template = `{{range getvs "/svc/${service}/*"}}server {{.}};\n{{end}}`;
    await writeFile(join(directory, 'templates', `${service}.tmpl`), template);
    const dest = JSON.stringify(join(out, service));
    const scope = isShared ? '/svc' : `/svc/${service}`;
    const resource = `[template]\nsrc = "${service}.tmpl"\ndest = ${dest}\nkeys = ["${scope}"]\n`;
    await writeFile(join(directory, 'conf.d', `${service}.toml`), resource);
  }
}

async function startRosterStore(): Promise<KeyStore> {
  const servers = await startServers('roster', 1);
  const endpoint = `127.0.0.1:${servers.members[0]!.port}`;
  const client = new Client({ endpoints: [endpoint] });
  return {
    endpoint,
    async put(pairs) {
      await Promise.all(pairs.map(([key, value]) => client.put(key, value)));
    },
    stop() {
      client.close();
      return servers.stop();
    },
  };
}

async function startConsulStore(program: string): Promise<KeyStore> {
  const { port, stop } = await startConsul(program, CONSUL_CONNECTIONS_MAX);
  const endpoint = `127.0.0.1:${port}`;
  return {
    endpoint,
    async put(pairs) {
      const sets = pairs.map(([key, value]) => ({ KV: { Verb: 'set', Key: key.slice(1), Value: btoa(value) } }));
      const response = await fetch(`http://${endpoint}/v1/txn`, { method: 'PUT', body: JSON.stringify(sets) });
      const text = await response.text();
      if (!response.ok) throw new Error(`Consul refused a put: ${text}`);
    },
    stop,
  };
}
