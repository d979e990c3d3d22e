import { startEmbedded } from '../support/embedded.ts';
import { startEtcd } from '../support/etcd.ts';
import { findPeer } from '../support/peers.ts';
import { TIER } from '../support/tier.ts';

export interface Store {
  /** `127.0.0.1:port` of the client listener. */
  readonly endpoint: string;
  stop(): Promise<void>;
}

const etcd = findPeer('etcd');

/** The stores to run `describe.each` against: Roster, plus etcd if it is installed. */
export const stores: [string, () => Promise<Store>][] = [['Roster', () => startEmbedded()]];
if (etcd !== undefined) stores.push(['etcd', () => startEtcd(etcd)]);

/** For long suites whose requests other suites already send to etcd: only soak runs include it. */
export const tieredStores = TIER === 'soak' ? stores : stores.slice(0, 1);
