import { describe } from 'vitest';
import { threeMembersSuite } from '../../conformance/three-members.ts';
import { startEtcdCluster } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { TIER } from '../../support/tier.ts';

const etcd = findPeer('etcd');

describe.skipIf(etcd === undefined || TIER !== 'soak')(
  'client against a three-member etcd cluster behind faulty proxies',
  () => {
    threeMembersSuite(() => startEtcdCluster(3, etcd));
  },
);
