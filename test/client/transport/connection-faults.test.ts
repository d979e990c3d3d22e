import { describe } from 'vitest';
import { clientSuite } from '../../conformance/client.ts';
import { connectionFaultsSuite } from '../../conformance/connection-faults.ts';
import { textClientSuite } from '../../conformance/text-client.ts';
import { startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { startRoster } from '../../support/roster.ts';
import { withLatency } from '../../support/stores.ts';
import { TIER } from '../../support/tier.ts';

const etcd = findPeer('etcd');

describe('client against Roster behind a faulty proxy', () => {
  connectionFaultsSuite(() => startRoster());
  // In CI, the other suites only run behind a proxy against three-member clusters.
  if (TIER !== 'soak') return;
  clientSuite(async () => withLatency(await startRoster()));
  textClientSuite(async () => withLatency(await startRoster()));
});

describe.skipIf(etcd === undefined)('client against etcd behind a faulty proxy', () => {
  connectionFaultsSuite(() => startEtcd(etcd));
  if (TIER !== 'soak') return;
  clientSuite(async () => withLatency(await startEtcd(etcd)));
  textClientSuite(async () => withLatency(await startEtcd(etcd)));
});
