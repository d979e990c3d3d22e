/** The environment of members, clients and the nemesis in a run. */
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import type { ConfState } from '../../../core/raft/messages.ts';
import type { Bug } from './bugs.ts';
import type { Member } from './member.ts';
import type { Places } from './places.ts';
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
  readonly places: Places;
  /** The initial members of the cluster. */
  readonly founders: readonly bigint[];
  /** All processes, including those of removed members until they stop. Changes during a run. */
  readonly members: readonly Member[];
  /** Every configuration that is in force somewhere or may still come into force. */
  configurations(): ConfState[];
  /** Whether the other members are a majority in each of these configurations. */
  canDoWithout(dead: ReadonlySet<Member>): boolean;
  /** `from` connects to `to` and announces its URLs. */
  greet(from: Member, to: bigint): void;
  /** Creates the process for a member that is added. */
  newMember(id: bigint): Member;
  /** Removes the member and its disks for good. */
  discard(member: Member): void;
  send(from: Member, message: PeerMessage): void;
  /** Reports that the member has crashed. */
  crashed(member: Member): void;
}
