/** Starts Debian's `etcd --enable-v2` and Roster for differential tests. */
import { startEtcd } from '../../../support/etcd.ts';
import { startRoster } from '../../../support/roster.ts';
import { Side } from './side.ts';

export interface Sides {
  /** The etcd client comes first. */
  readonly sides: readonly Side[];
  stop(): Promise<void>;
}

export async function startSides(etcd: string | undefined): Promise<Sides> {
  const servers = await Promise.all([startEtcd(etcd, ['--enable-v2']), startRoster()]);
  const sides = servers.map((server, i) => new Side(i === 0 ? 'etcd' : 'roster', server.endpoint));
  // Advance the index so that other numbers in responses are not mistaken for indexes.
  for (const side of sides) {
    for (let n = 0; n < 20; n++) await side.keys({ method: 'PUT', path: '/before', body: `value=${n}` });
  }
  return {
    sides,
    async stop() {
      for (const side of sides) side.close();
      await Promise.all(servers.map((server) => server.stop()));
    },
  };
}
