/**
 * Cluster membership: the current members, the IDs of removed members (which are never reused), and the cluster
 * version. Stored in the `members`, `members_removed`, and `cluster` buckets. Changes are applied identically on every
 * replica, and are validated before they are proposed (rules.ts).
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../errors.ts';
import type { Backend } from '../mvcc/backend.ts';
import { assert } from '../util/assert.ts';
import { type ByteString, byteStringToUtf8, fromByteString, toByteString, utf8ToByteString } from '../util/bytes.ts';
import { decode, encode } from '../wire/binary.ts';
import { Member } from '../wire/messages.ts';
import type { MemberAttributes } from '../wire/stored.ts';
import { parsePeerUrls } from './peer-urls.ts';

/** etcd's key in the `cluster` bucket. */
const CLUSTER_VERSION_KEY = 'clusterVersion';
const DOWNGRADE_KEY = 'downgrade';
const ORIGIN_KEY = 'origin';
/** etcd's value for a removed member. */
const REMOVED_MEMBER_VALUE = fromByteString('removed');

export class Membership {
  /**
   * Called after every change and after {@link restore}, once the new membership is readable. Must not modify the
   * membership.
   */
  onChange: (() => void) | undefined;
  #backend: Backend;
  /** Immutable, sorted by ID. */
  #members: Member[] = [];
  #removedIds = new Set<bigint>();
  #clusterVersion = '';
  #downgradeTarget = '';
  #origin = '';

  /** Starts empty regardless of the backend's contents; see {@link restore}. */
  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /**
   * Loads the membership from `backend` and uses that backend from then on. Called at startup and after a snapshot
   * replaces the state. Throws a DATA_LOSS RosterError if a row is corrupt.
   */
  restore(backend: Backend = this.#backend): void {
    const members: Member[] = [];
    const removed = new Set<bigint>();
    backend.scan('members', '', undefined, (key, value) => {
      const member = decodeMember(value);
      if (member === undefined || encodeIdKey(member.ID) !== key) throw corruptionError('member');
      members.push(member);
      return true;
    });
    backend.scan('members_removed', '', undefined, (key) => {
      removed.add(decodeIdKey(key));
      return true;
    });
    const readString = (name: string) => {
      const bytes = backend.get('cluster', name);
      return bytes === undefined ? '' : byteStringToUtf8(toByteString(bytes));
    };
    this.#backend = backend;
    this.#members = members;
    this.#removedIds = removed;
    this.#clusterVersion = readString(CLUSTER_VERSION_KEY);
    this.#downgradeTarget = readString(DOWNGRADE_KEY);
    this.#origin = readString(ORIGIN_KEY);
    this.onChange?.();
  }

  /** All members, sorted by ID. Immutable: a change creates a new list and new objects for changed members. */
  get members(): Member[] {
    return this.#members;
  }

  member(id: bigint): Member | undefined {
    return this.#members.find(({ ID }) => ID === id);
  }

  /** Whether a member with this ID was removed. Removed IDs are never reused. */
  isRemoved(id: bigint): boolean {
    return this.#removedIds.has(id);
  }

  /** The IDs of all members ever removed. Do not keep a reference. */
  get removed(): ReadonlySet<bigint> {
    return this.#removedIds;
  }

  /** The agreed cluster version, such as `3.7.0`. Empty until a version has been agreed. */
  get clusterVersion(): string {
    return this.#clusterVersion;
  }

  /**
   * The etcd API version (`3.6.0`) or Roster version (`0.5.0`) to downgrade to. Empty if no downgrade is in progress.
   */
  get downgradeTarget(): string {
    return this.#downgradeTarget;
  }

  /**
   * Identifies the snapshot that the cluster was restored from, and is the same on every member. Empty for a cluster
   * that started empty. Members with different origins belong to different clusters, even if their IDs match.
   */
  get origin(): string {
    return this.#origin;
  }

  // ---- mutations, applied in log order

  /** Writes the initial members into an empty backend. See {@link origin}. */
  bootstrap(members: readonly Member[], origin = ''): void {
    assert(this.#members.length === 0 && this.#removedIds.size === 0, 'a membership begins once');
    this.#origin = origin;
    if (origin !== '') this.#backend.put('cluster', ORIGIN_KEY, fromByteString(utf8ToByteString(origin)));
    for (const member of members) this.#put(member);
    this.onChange?.();
  }

  /** Adds a member. The member publishes its own name and client URLs when it starts. */
  add(member: Member): void {
    this.#put(member);
    this.onChange?.();
  }

  /** Promotes a learner to a voter. */
  promote(id: bigint): void {
    const member = this.member(id);
    if (member === undefined) return;
    this.#put({ ...member, isLearner: false });
    this.onChange?.();
  }

  remove(id: bigint): void {
    this.#members = this.#members.filter(({ ID }) => ID !== id);
    this.#removedIds.add(id);
    this.#backend.delete('members', encodeIdKey(id));
    this.#backend.put('members_removed', encodeIdKey(id), REMOVED_MEMBER_VALUE);
    this.onChange?.();
  }

  /**
   * Changes only the peer URLs, so a learner remains a learner (etcd #21694). On failure, returns MemberNotFound,
   * MemberBadURLs, or PeerURLExist and changes nothing.
   */
  updatePeerUrls(id: bigint, urls: readonly string[]): RosterError | undefined {
    const member = this.member(id);
    if (member === undefined) return rosterError('MemberNotFound');
    const peerURLs = parsePeerUrls(urls);
    if (peerURLs === undefined) return rosterError('MemberBadURLs');
    if (isPeerUrlTaken(this.#members, peerURLs, id)) return rosterError('PeerURLExist');
    this.#put({ ...member, peerURLs });
    this.onChange?.();
    return undefined;
  }

  /** Sets the attributes that a member publishes. Returns false if the member does not exist. */
  setAttributes({ ID, name, clientURLs }: MemberAttributes): boolean {
    const member = this.member(ID);
    if (member === undefined) return false;
    this.#put({ ...member, name, clientURLs: [...clientURLs] });
    this.onChange?.();
    return true;
  }

  setClusterVersion(version: string): void {
    this.#clusterVersion = version;
    this.#backend.put('cluster', CLUSTER_VERSION_KEY, fromByteString(utf8ToByteString(version)));
    this.onChange?.();
  }

  setDowngradeTarget(version: string): void {
    this.#downgradeTarget = version;
    if (version === '') this.#backend.delete('cluster', DOWNGRADE_KEY);
    else this.#backend.put('cluster', DOWNGRADE_KEY, fromByteString(utf8ToByteString(version)));
    this.onChange?.();
  }

  #put(member: Member): void {
    const others = this.#members.filter(({ ID }) => ID !== member.ID);
    this.#members = [...others, member].sort((a, b) => (a.ID < b.ID ? -1 : 1));
    this.#backend.put('members', encodeIdKey(member.ID), encode(Member, member));
  }
}

/** Whether a member other than `self` uses one of `urls`, or `urls` has duplicates. */
export function isPeerUrlTaken(members: readonly Member[], urls: readonly string[], self?: bigint): boolean {
  const taken = new Set(members.filter(({ ID }) => ID !== self).flatMap(({ peerURLs }) => peerURLs));
  for (const url of urls) {
    if (taken.has(url)) return true;
    taken.add(url);
  }
  return false;
}

/** Encodes the ID as an 8-byte big-endian integer. */
function encodeIdKey(id: bigint): ByteString {
  let key = '';
  for (let shift = 56n; shift >= 0n; shift -= 8n) key += String.fromCharCode(Number((id >> shift) & 0xffn));
  return key;
}

function decodeIdKey(key: ByteString): bigint {
  if (key.length !== 8) throw corruptionError('removed member');
  let id = 0n;
  for (let i = 0; i < 8; i++) id = (id << 8n) | BigInt(key.charCodeAt(i));
  return id;
}

function decodeMember(value: Uint8Array): Member | undefined {
  try {
    return decode(Member, value);
  } catch (error) {
    if (error instanceof RosterError) return undefined;
    throw error;
  }
}

function corruptionError(what: string): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, `the store is damaged: corrupt ${what} record`);
}
