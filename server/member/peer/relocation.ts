import type { Member } from '../../../core/wire/messages.ts';
import { type InitialFlags, parseInitialCluster } from '../../config/initial-cluster.ts';

/**
 * Additional peer URLs to dial, by member name. If all members change address, none can reach another to announce its
 * new one, and `member update` has no quorum. A member that has moved therefore also tries --initial-cluster. The
 * handshake verifies the cluster and member IDs, so an outdated entry is harmless.
 */
export function findRelocatedPeers(self: Member | undefined, flags: InitialFlags): Map<string, string[]> {
  const hasMoved =
    self !== undefined && !flags['initial-advertise-peer-urls'].some((url) => self.peerURLs.includes(url));
  return hasMoved && flags['initial-cluster'] !== '' ? parseInitialCluster(flags['initial-cluster']) : new Map();
}
