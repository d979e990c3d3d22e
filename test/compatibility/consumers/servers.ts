/** Runs a client application's requests against Roster and, if installed, Debian's etcd. */
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { startRoster } from '../../support/roster.ts';
import { HttpClient } from './http.ts';

const etcd = findPeer('etcd-oldest');

export interface TestedServer {
  readonly name: 'etcd' | 'roster';
  readonly client: HttpClient;
}

/** Runs `body` against each server. Values passed to `record` must match across servers. */
export function describeEachServer(
  name: string,
  body: (server: TestedServer, record: (what: string, seen: unknown) => void) => void,
): void {
  const records = new Map<string, Map<string, unknown>>();
  const servers = [
    ...(etcd === undefined ? [] : [['etcd', () => startEtcd(etcd)] as const]),
    ['roster', () => startRoster()] as const,
  ];
  describe.each(servers)(`${name} on %s`, (serverName, start) => {
    const server = { name: serverName, client: undefined as unknown as HttpClient };
    let stop: () => Promise<void> = async () => {};
    beforeAll(async () => {
      const running = await start();
      stop = () => running.stop();
      server.client = new HttpClient(`http://${running.endpoint}`);
    });
    afterAll(async () => {
      server.client?.close();
      await stop();
    });
    body(server, (label, seen) => {
      const byServer = records.get(label) ?? new Map<string, unknown>();
      records.set(label, byServer.set(serverName, seen));
      const etcdValue = byServer.get('etcd');
      if (serverName === 'roster' && etcdValue !== undefined) expect(seen, label).toEqual(etcdValue);
    });
  });
}

/** Masks server-assigned values in a response, such as IDs and tokens. */
export function normalize(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(normalize);
  if (typeof value !== 'object' || value === null) return value;
  const fields = Object.entries(value).filter(([name]) => !['http_status'].includes(name));
  return Object.fromEntries(
    fields.map(([name, field]) =>
      ['cluster_id', 'member_id', 'raft_term', 'ID', 'lease', 'token', 'version'].includes(name) &&
      typeof field === 'string'
        ? [name, name === 'version' && /^\d+$/.test(field) ? field : 'set']
        : [name, normalize(field)],
    ),
  );
}
