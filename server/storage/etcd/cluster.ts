/**
 * Rebuilds the state that etcd does not load from its database at startup. Before 3.6, that is the membership and the
 * v2 store, which come from the last snapshot and the log after it.
 */
import fs from 'node:fs';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import type { SnapshotFile } from '../snapshot/file.ts';
import { readBucketRows } from '../snapshot/from-etcd.ts';
import type { EntryId } from './log.ts';
import { EtcdMembers } from './members.ts';
import { EntryType, type WalEntry } from './messages.ts';
import { decodeClusterRequest, decodeV2Request } from './requests.ts';
import { readV2Snapshot, resolveV2SnapshotPath } from './snap-files.ts';
import { V2Store } from './v2-store.ts';
import { EtcdVersion, type ExactVersion } from './version.ts';

const VERSION_PATH = '/0/version';
const ATTRIBUTES_PATH = /^\/0\/members\/([0-9a-f]{1,16})\/attributes$/;

export interface ClusterSource {
  readonly file: SnapshotFile;
  /** The `member/snap` directory. */
  readonly snapDir: string;
  readonly snapshot: EntryId;
  readonly entries: readonly WalEntry[];
}

export interface EtcdCluster {
  readonly version: EtcdVersion;
  readonly members: EtcdMembers;
  /** Empty for etcd 3.6 and later. */
  readonly v2: V2Store;
  /** Number of v2 requests and membership changes replayed, and how many of them etcd rejected. */
  readonly replayed: number;
  readonly rejected: number;
}

export function replayCluster(source: ClusterSource, exact: ExactVersion | undefined): EtcdCluster {
  const { file, snapshot, entries } = source;
  const version = new EtcdVersion(findClusterVersion(source), exact);
  const v2 = new V2Store(version);
  const members = new EtcdMembers();
  const path = resolveV2SnapshotPath(source.snapDir, snapshot);
  // In 3.4, `etcdctl snapshot restore` leaves the old members in the database, regardless of which version wrote it.
  const mayBeRestored = file.facts.index === snapshot.index && fs.existsSync(path);
  const fromDatabase = !version.hasV2Store && !mayBeRestored;
  if (fromDatabase) loadFromDatabase(members, file);
  else if (snapshot.index > 0) {
    v2.load(readV2Snapshot(path), path);
    loadFromV2(members, v2);
  }
  // Since 3.6 the limit is a flag. An extra member only makes the conversion more cautious.
  const learnersMax = version.hasV2Store ? 1 : Number.POSITIVE_INFINITY;
  const counts = { replayed: 0, rejected: 0 };
  const count = (accepted: boolean) => {
    counts.replayed++;
    if (!accepted) counts.rejected++;
  };
  for (const entry of entries) {
    if (fromDatabase && entry.index <= file.facts.index) continue;
    if (entry.type !== EntryType.NORMAL) {
      const writes = members.change(entry.data, learnersMax);
      v2.skip(writes);
      count(writes > 0);
      continue;
    }
    const attributes = extractAttributes(entry);
    const request = decodeV2Request(entry.data);
    if (attributes !== undefined) {
      if (!members.currentMembers.has(attributes.id)) continue;
      members.merge(attributes.id, attributes.json);
      v2.skip(1);
    } else if (extractVersion(entry) !== undefined) v2.skip(1);
    else if (request !== undefined && version.hasV2Store) count(v2.apply(request, entry.index));
  }
  return { version, members, v2, ...counts };
}

function findClusterVersion({ entries, file }: ClusterSource): string {
  const entry = entries.findLast((candidate) => extractVersion(candidate) !== undefined);
  if (entry !== undefined) return extractVersion(entry)!;
  return readBucketStrings(file, 'cluster').get('clusterVersion') ?? file.facts.storage_version;
}

function extractVersion({ type, data }: WalEntry): string | undefined {
  if (type !== EntryType.NORMAL) return undefined;
  const request = decodeV2Request(data);
  if (request === undefined) return decodeClusterRequest(data)?.cluster_version_set?.ver;
  return request.method === 'PUT' && request.path === VERSION_PATH ? request.value : undefined;
}

/** Extracts the name and client URLs that a member publishes at startup. */
function extractAttributes({ data }: WalEntry): { id: bigint; json: string } | undefined {
  const request = decodeV2Request(data);
  if (request !== undefined) {
    const id = request.method === 'PUT' ? ATTRIBUTES_PATH.exec(request.path)?.[1] : undefined;
    return id === undefined ? undefined : { id: BigInt(`0x${id}`), json: byteStringToUtf8(request.value) };
  }
  const set = decodeClusterRequest(data)?.cluster_member_attr_set;
  return set === undefined ? undefined : { id: set.member_ID, json: JSON.stringify(set.attributes ?? {}) };
}

function loadFromDatabase(members: EtcdMembers, file: SnapshotFile): void {
  for (const [id, json] of readBucketStrings(file, 'members')) members.merge(BigInt(`0x${id}`), json);
  for (const id of readBucketStrings(file, 'members_removed').keys()) members.removedIds.add(BigInt(`0x${id}`));
}

function loadFromV2(members: EtcdMembers, v2: V2Store): void {
  for (const id of v2.list('/0/members').keys()) {
    for (const json of v2.list(`/0/members/${id}`).values()) members.merge(BigInt(`0x${id}`), byteStringToUtf8(json));
  }
  for (const id of v2.list('/0/removed_members').keys()) members.removedIds.add(BigInt(`0x${id}`));
}

function readBucketStrings({ database }: SnapshotFile, bucket: string): Map<string, string> {
  const found = new Map<string, string>();
  for (const [key, value] of database === undefined ? [] : readBucketRows(database, bucket)) {
    found.set(key, Buffer.from(value).toString());
  }
  return found;
}
