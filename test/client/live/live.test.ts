import { describe } from 'vitest';
import { liveSuite } from '../../conformance/live.ts';
import { startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { startRoster } from '../../support/roster.ts';

const etcd = findPeer('etcd');

describe('live configuration and services on Roster', () => {
  liveSuite(() => startRoster());
});

describe.skipIf(etcd === undefined)('live configuration and services on etcd', () => {
  liveSuite(() => startEtcd(etcd));
});
