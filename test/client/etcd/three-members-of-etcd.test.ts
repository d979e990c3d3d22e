import { describe } from 'vitest';
import { threeMembersSuite } from '../../conformance/three-members.ts';
import { startEtcdCluster } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { TIER } from '../../support/tier.ts';

const etcd = findPeer('etcd');

describe.skipIf(etcd === undefined)(
  "a client of three members of Debian's etcd behind bad proxies (apt-get install etcd-server)",
  () => {
    threeMembersSuite(() => startEtcdCluster(3, etcd), { isComplete: TIER === 'soak' });
  },
);
