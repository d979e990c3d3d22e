/**
 * An immutable view of one user's permissions at one auth revision, merged across all of the user's roles. Access is
 * denied by default.
 */
import type { ByteString } from '../util/bytes.ts';
import { type Permission, PermissionType, type Role } from '../wire/messages.ts';
import { type KeyRange, RangeSet, toKeyRange } from './ranges.ts';

/** Users with this role have full access. It can be granted without being defined. */
export const ROOT_ROLE = 'root';
/** Users with this role can save snapshots, provided that they can also read all keys. */
export const BACKUP_ROLE = 'roster:backup';

const { READ, WRITE, READWRITE } = PermissionType.values;

export const ALL_KEYS: readonly KeyRange[] = [{ from: '', to: undefined }];

export class Permit {
  readonly user: string;
  readonly isRoot: boolean;
  readonly #roleNames: readonly string[];
  readonly #readRanges: RangeSet;
  readonly #writeRanges: RangeSet;

  /** `roles` holds the roles in `roleNames` that exist. */
  constructor(user: string, roleNames: readonly string[], roles: readonly Role[]) {
    this.user = user;
    this.#roleNames = roleNames;
    this.isRoot = roleNames.includes(ROOT_ROLE);
    const permissions = roles.flatMap((role) => role.keyPermission);
    this.#readRanges = buildRangeSet(permissions, READ);
    this.#writeRanges = buildRangeSet(permissions, WRITE);
  }

  /** The key ranges that the user can read. */
  get readableRanges(): readonly KeyRange[] {
    return this.isRoot ? ALL_KEYS : this.#readRanges.ranges;
  }

  /** The key ranges that the user can write. */
  get writableRanges(): readonly KeyRange[] {
    return this.isRoot ? ALL_KEYS : this.#writeRanges.ranges;
  }

  hasRole(role: string): boolean {
    return this.#roleNames.includes(role);
  }

  /**
   * Whether the user can read every key in the range. `rangeEnd` is '' for a single key, "\0" for all keys from `key`
   * onward, or an exclusive end.
   */
  mayRead(key: ByteString, rangeEnd: ByteString): boolean {
    return this.isRoot || this.#readRanges.contains(key, rangeEnd);
  }

  /** Like {@link mayRead}, for writes. */
  mayWrite(key: ByteString, rangeEnd: ByteString): boolean {
    return this.isRoot || this.#writeRanges.contains(key, rangeEnd);
  }
}

/** Permissions of an unknown type have no effect. */
function buildRangeSet(permissions: readonly Permission[], type: number): RangeSet {
  const ranges: KeyRange[] = [];
  for (const { permType, key, range_end } of permissions) {
    if (permType !== type && permType !== READWRITE) continue;
    const range = toKeyRange(key, range_end);
    if (range !== undefined) ranges.push(range);
  }
  return new RangeSet(ranges);
}
