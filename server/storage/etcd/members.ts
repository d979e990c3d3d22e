/** An etcd cluster's membership, updated by log entries according to etcd's rules. */
import { decode } from '../../../core/wire/binary.ts';
import type { Member } from '../../../core/wire/messages.ts';
import { ConfChangeType, WalConfChange } from './messages.ts';
import { corruptLogError } from './wal-records.ts';

/** etcd's JSON representation of a member. Omits `id`, which exceeds the precision of JSON.parse. */
interface MemberJson extends Partial<Omit<Member, 'ID'>> {
  readonly isPromote?: boolean;
}

export class EtcdMembers {
  /** Voters and learners. */
  readonly currentMembers = new Map<bigint, Member>();
  readonly removedIds = new Set<bigint>();

  /** Adds a member, or updates the fields that are present in `json`. */
  merge(ID: bigint, json: string): void {
    const { name, peerURLs, clientURLs, isLearner } = parseMember(json);
    const known = this.currentMembers.get(ID);
    this.currentMembers.set(ID, {
      ID,
      name: name ?? known?.name ?? '',
      peerURLs: peerURLs ?? known?.peerURLs ?? [],
      clientURLs: clientURLs ?? known?.clientURLs ?? [],
      isLearner: isLearner ?? known?.isLearner ?? false,
    });
  }

  /**
   * Applies a configuration change. Returns the number of v2 store writes that etcd makes for it, or 0 if etcd rejects
   * it.
   */
  change(data: Uint8Array, learnersMax: number): number {
    const { type, node_id: id, context } = decode(WalConfChange, data);
    const known = this.currentMembers.get(id);
    if (this.removedIds.has(id)) return 0;
    if (type === ConfChangeType.REMOVE) {
      if (!this.currentMembers.delete(id)) return 0;
      this.removedIds.add(id);
      return 2;
    }
    const json = Buffer.from(context).toString();
    const { peerURLs, isLearner = false, isPromote = false } = parseMember(json);
    if (isPromote) {
      if (known?.isLearner !== true) return 0;
      this.currentMembers.set(id, { ...known, isLearner: false });
      return 1;
    }
    const others = [...this.currentMembers.values()].filter(({ ID }) => ID !== id);
    if (others.some((other) => other.peerURLs.some((url) => peerURLs?.includes(url)))) return 0;
    if (type === ConfChangeType.UPDATE) {
      if (known === undefined) return 0;
      this.currentMembers.set(id, { ...known, peerURLs: peerURLs ?? [], isLearner });
      return 1;
    }
    if (known !== undefined) return 0;
    if (isLearner && others.filter((other) => other.isLearner).length >= learnersMax) return 0;
    this.merge(id, json);
    return 1;
  }
}

function parseMember(json: string): MemberJson {
  try {
    return (JSON.parse(json) as MemberJson | null) ?? {};
  } catch (error) {
    throw corruptLogError('a member record', String(error));
  }
}
