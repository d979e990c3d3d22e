/** The environment shared by members, clients and the nemesis during a run. */
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import type { ConfState } from '../../../core/raft/messages.ts';
import type { Bug } from './bugs.ts';
import type { Member } from './member.ts';
import type { PeerDirectory } from './peer-directory.ts';
import type { RaftCheck } from './raft-check.ts';
import type { Settings } from './settings.ts';
import type { StateCheck } from './state-check.ts';
import type { Tally } from './tally.ts';
import type { Timeline } from './timeline.ts';

export interface Host {
  readonly settings: Settings;
  readonly time: Timeline;
  readonly tally: Tally;
  readonly bug: Bug;
  readonly raft: RaftCheck;
  readonly state: StateCheck;
  readonly places: PeerDirectory;
  /** The initial members of the cluster. */
  readonly founders: readonly bigint[];
  /** All processes, including removed members that have not yet stopped. Changes during a run. */
  readonly members: readonly Member[];
  /** Returns every configuration that is active on some member or may still take effect. */
  listConfigurations(): ConfState[];
  /** Whether the remaining members form a quorum in each of those configurations. */
  hasQuorumWithout(dead: ReadonlySet<Member>): boolean;
  /** `from` connects to `to` and announces its URLs. */
  announce(from: Member, to: bigint): void;
  /** Creates the process for a newly added member. */
  createMember(id: bigint): Member;
  /** Permanently removes the member and its disks. */
  discard(member: Member): void;
  send(from: Member, message: PeerMessage): void;
  /** Reports that the member has crashed. */
  onCrash(member: Member): void;
}
