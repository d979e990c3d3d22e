/**
 * The members of the cluster, the ids of removed members, which are never used again, and the cluster version. Stored
 * in the buckets members, members_removed and cluster; changes are applied the same way on every replica. Whether a
 * change is allowed is decided before it is proposed (rules.ts).
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../errors.ts';
import type { Backend } from '../mvcc/backend.ts';
import { assert } from '../util/assert.ts';
import { type ByteString, byteStringToUtf8, fromByteString, toByteString, utf8ToByteString } from '../util/bytes.ts';
import { decode, encode } from '../wire/binary.ts';
import { Member } from '../wire/messages.ts';
import type { MemberAttributes } from '../wire/stored.ts';
import { parsePeerUrls } from './peer-urls.ts';

/** etcd's key in the bucket `cluster`. */
const CLUSTER_VERSION = 'clusterVersion';
const DOWNGRADE = 'downgrade';
const ORIGIN = 'origin';
/** etcd's value for a removed member. */
const REMOVED = fromByteString('removed');

export class Membership {
  /**
   * Called after every change and after {@link restore}, when the new membership can be read. Must not change the
   * membership.
   */
  onChange: (() => void) | undefined;
  #backend: Backend;
  /** Immutable, sorted by ID. */
  #members: Member[] = [];
  #removed = new Set<bigint>();
  #clusterVersion = '';
  #downgradeTarget = '';
  #origin = '';

  /** Starts empty, whatever the backend holds: see {@link restore}. */
  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /**
   * Loads the membership from `backend`, which is used from now on: at start, and when a snapshot has replaced the
   * state. Throws a RosterError DATA_LOSS when a row is damaged.
   */
  restore(backend: Backend = this.#backend): void {
    const members: Member[] = [];
    const removed = new Set<bigint>();
    backend.scan('members', '', undefined, (key, value) => {
      const member = readMember(value);
      if (member === undefined || idKey(member.ID) !== key) throw damaged('member');
      members.push(member);
      return true;
    });
    backend.scan('members_removed', '', undefined, (key) => {
      removed.add(readId(key));
      return true;
    });
    const text = (name: string) => {
      const bytes = backend.get('cluster', name);
      return bytes === undefined ? '' : byteStringToUtf8(toByteString(bytes));
    };
    this.#backend = backend;
    this.#members = members;
    this.#removed = removed;
    this.#clusterVersion = text(CLUSTER_VERSION);
    this.#downgradeTarget = text(DOWNGRADE);
    this.#origin = text(ORIGIN);
    this.onChange?.();
  }

  /** All members, sorted by ID. Immutable: a change creates a new list and new objects for changed members. */
  get members(): Member[] {
    return this.#members;
  }

  member(id: bigint): Member | undefined {
    return this.#members.find(({ ID }) => ID === id);
  }

  /** Whether a member with this id was removed. Removed ids are never used again. */
  isRemoved(id: bigint): boolean {
    return this.#removed.has(id);
  }

  /** The ids of all members ever removed. Do not keep a reference. */
  get removed(): ReadonlySet<bigint> {
    return this.#removed;
  }

  /** The agreed cluster version (`3.7.0`); '' before the first agreement. */
  get clusterVersion(): string {
    return this.#clusterVersion;
  }

  /** The version of etcd's API (`3.6.0`) or the release (`0.1.0`) to downgrade to; '' without a downgrade. */
  get downgradeTarget(): string {
    return this.#downgradeTarget;
  }

  /**
   * Identifies the snapshot from which the cluster was restored, the same on every member; '' for a cluster that
   * started empty. Members with different origins belong to different clusters, even if their ids match.
   */
  get origin(): string {
    return this.#origin;
  }

  // ---- changes, in the order of the log

  /** Writes the initial members into an empty backend. See {@link origin}. */
  bootstrap(members: readonly Member[], origin = ''): void {
    assert(this.#members.length === 0 && this.#removed.size === 0, 'a membership begins once');
    this.#origin = origin;
    if (origin !== '') this.#backend.put('cluster', ORIGIN, fromByteString(utf8ToByteString(origin)));
    for (const member of members) this.#put(member);
    this.onChange?.();
  }

  /** Adds a member. It publishes its name and client URLs itself when it starts. */
  add(member: Member): void {
    this.#put(member);
    this.onChange?.();
  }

  /** Turns a learner into a voter. */
  promote(id: bigint): void {
    const member = this.member(id);
    if (member === undefined) return;
    this.#put({ ...member, isLearner: false });
    this.onChange?.();
  }

  remove(id: bigint): void {
    this.#members = this.#members.filter(({ ID }) => ID !== id);
    this.#removed.add(id);
    this.#backend.delete('members', idKey(id));
    this.#backend.put('members_removed', idKey(id), REMOVED);
    this.onChange?.();
  }

  /**
   * Changes the peer URLs and nothing else: a learner stays one (etcd #21694). Returns MemberNotFound, MemberBadURLs or
   * PeerURLExist if nothing has changed.
   */
  updatePeerUrls(id: bigint, urls: readonly string[]): RosterError | undefined {
    const member = this.member(id);
    if (member === undefined) return rosterError('MemberNotFound');
    const peerURLs = parsePeerUrls(urls);
    if (peerURLs === undefined) return rosterError('MemberBadURLs');
    if (peerUrlTaken(this.#members, peerURLs, id)) return rosterError('PeerURLExist');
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
    this.#backend.put('cluster', CLUSTER_VERSION, fromByteString(utf8ToByteString(version)));
    this.onChange?.();
  }

  setDowngradeTarget(version: string): void {
    this.#downgradeTarget = version;
    if (version === '') this.#backend.delete('cluster', DOWNGRADE);
    else this.#backend.put('cluster', DOWNGRADE, fromByteString(utf8ToByteString(version)));
    this.onChange?.();
  }

  #put(member: Member): void {
    const others = this.#members.filter(({ ID }) => ID !== member.ID);
    this.#members = [...others, member].sort((a, b) => (a.ID < b.ID ? -1 : 1));
    this.#backend.put('members', idKey(member.ID), encode(Member, member));
  }
}

/** Whether a member other than `self` uses one of `urls`, or `urls` has duplicates. */
export function peerUrlTaken(members: readonly Member[], urls: readonly string[], self?: bigint): boolean {
  const taken = new Set(members.filter(({ ID }) => ID !== self).flatMap(({ peerURLs }) => peerURLs));
  for (const url of urls) {
    if (taken.has(url)) return true;
    taken.add(url);
  }
  return false;
}

/** 8 bytes, big endian. */
function idKey(id: bigint): ByteString {
  let key = '';
  for (let shift = 56n; shift >= 0n; shift -= 8n) key += String.fromCharCode(Number((id >> shift) & 0xffn));
  return key;
}

function readId(key: ByteString): bigint {
  if (key.length !== 8) throw damaged('removed member');
  let id = 0n;
  for (let i = 0; i < 8; i++) id = (id << 8n) | BigInt(key.charCodeAt(i));
  return id;
}

function readMember(value: Uint8Array): Member | undefined {
  try {
    return decode(Member, value);
  } catch (error) {
    if (error instanceof RosterError) return undefined;
    throw error;
  }
}

function damaged(what: string): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, `the store is damaged: corrupt ${what} record`);
}
