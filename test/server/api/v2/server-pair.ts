/** Starts Debian's `etcd --enable-v2` and Roster for differential tests. */

import { startEmbedded } from '../../../support/embedded.ts';
import { startEtcd } from '../../../support/etcd.ts';
import { V2TestClient } from './v2-client.ts';

export interface ServerPair {
  /** The etcd client comes first. */
  readonly clients: readonly V2TestClient[];
  stop(): Promise<void>;
}

export async function startServerPair(etcd: string | undefined): Promise<ServerPair> {
  const servers = await Promise.all([startEtcd(etcd, ['--enable-v2']), startEmbedded()]);
  const sides = servers.map((server, i) => new V2TestClient(i === 0 ? 'etcd' : 'roster', server.endpoint));
  // Advance the index so that other numbers in responses are not mistaken for indexes.
  for (const client of sides) {
    for (let n = 0; n < 20; n++) await client.keys({ method: 'PUT', path: '/before', body: `value=${n}` });
  }
  return {
    clients: sides,
    async stop() {
      for (const client of sides) client.close();
      await Promise.all(servers.map((server) => server.stop()));
    },
  };
}
