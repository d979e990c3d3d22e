/**
 * `roster.json` marks a data directory. It records the data format, the member's identity (otherwise stored only in the
 * log), and whether the database is complete without the log.
 */
import fs from 'node:fs';
import { dirname } from 'node:path';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import type { Identity } from '../../config/identity.ts';
import { getErrorCode } from './disk-error.ts';

/** The data format version. A directory with a higher version was written by a newer Roster and is never modified. */
export const DATA_FORMAT = 1;
export const MARKER_FILE = 'roster.json';

export interface DataDirectoryMarker {
  readonly format: number;
  /** Absent until the member is first started with a version that records it. */
  readonly identity?: Identity | undefined;
  /**
   * Set if the log was lost while the member was running and the member then flushed all acknowledged writes to the
   * database. The value is the index of the database's last entry.
   */
  readonly completeAt?: number | undefined;
  /** Set if the member bootstrapped its cluster with --initial-auto-compaction-retention. */
  readonly hasInitialRetention?: true | undefined;
}

/**
 * Returns undefined if the directory has no marker. Throws a RosterError if the marker is corrupt or from a newer
 * version.
 */
export function readMarker(path: string): DataDirectoryMarker | undefined {
  let text: string;
  try {
    text = fs.readFileSync(path, 'utf8');
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT') return undefined;
    throw error;
  }
  const marker = parseMarker(text);
  if (marker === undefined) throw preconditionError(`${path} is damaged: it must contain {"format":${DATA_FORMAT}}`);
  if (marker.format > DATA_FORMAT) {
    throw preconditionError(
      `${dirname(path)} was written by a newer version of Roster (data format ${marker.format}); this version supports formats up to ${DATA_FORMAT}`,
    );
  }
  return marker;
}

/** The marker is durable when this returns. */
export function writeMarker(
  path: string,
  { format, identity, completeAt, hasInitialRetention }: DataDirectoryMarker,
): void {
  const content = {
    format,
    'cluster-id': identity?.clusterId.toString(16),
    'member-id': identity?.memberId.toString(16),
    'complete-at': completeAt,
    'initial-retention': hasInitialRetention,
  };
  const descriptor = fs.openSync(`${path}.tmp`, 'w', 0o600);
  try {
    fs.writeSync(descriptor, `${JSON.stringify(content)}\n`);
    fs.fsyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
  fs.renameSync(`${path}.tmp`, path);
  syncDirectory(dirname(path));
}

export function syncDirectory(path: string): void {
  const descriptor = fs.openSync(path, 'r');
  try {
    fs.fsyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

function parseMarker(text: string): DataDirectoryMarker | undefined {
  try {
    const value = JSON.parse(text) as Record<string, unknown> | null;
    const readPositiveInteger = (name: string) => {
      const found = value?.[name];
      return typeof found === 'number' && Number.isInteger(found) && found > 0 ? found : undefined;
    };
    const format = readPositiveInteger('format');
    const [clusterId, memberId] = [parseId(value?.['cluster-id']), parseId(value?.['member-id'])];
    if (format === undefined) return undefined;
    const identity = clusterId === undefined || memberId === undefined ? undefined : { clusterId, memberId };
    const hasInitialRetention = value?.['initial-retention'] === true || undefined;
    return { format, identity, completeAt: readPositiveInteger('complete-at'), hasInitialRetention };
  } catch {
    return undefined;
  }
}

function parseId(value: unknown): bigint | undefined {
  return typeof value === 'string' && /^[0-9a-f]{1,16}$/.test(value) ? BigInt(`0x${value}`) : undefined;
}

function preconditionError(message: string) {
  return otherError(GrpcStatus.FAILED_PRECONDITION, message);
}
