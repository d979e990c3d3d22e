/** The keys of one group's records; see model/rollouts/records.ts. */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import {
  formatGroupPrefix,
  formatRecord,
  type GroupName,
  SECTIONS,
  type Section,
} from '../../model/rollouts/records.ts';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { decodeText, keyBytes, prefixRange, type RequestRange } from '../kv/key.ts';

export const LAST_TURN_NAME = 'any';

export const encodeRecord = (record: Parameters<typeof formatRecord>[0]): Buffer => Buffer.from(formatRecord(record));
export const toSingleKeyRange = (key: string): RequestRange => ({ key: keyBytes(key), range_end: '' });
export const parseRecordName = ({ key }: KeyValue): string => byteStringToUtf8(key.slice(key.lastIndexOf('/') + 1));

/** Indexes the values by the last segment of their keys. */
export const indexByName = (kvs: readonly KeyValue[]): Map<string, string> =>
  new Map(kvs.map((stored) => [parseRecordName(stored), decodeText(stored.value)]));

export class GroupKeys {
  readonly name: GroupName;
  readonly root: string;

  constructor(name: GroupName) {
    this.name = name;
    this.root = formatGroupPrefix(name);
  }

  /** The record of each track. */
  get state(): RequestRange {
    return prefixRange(`${this.root}state/`);
  }

  get turns(): RequestRange {
    return prefixRange(`${this.root}turns/`);
  }

  section(section: Section): RequestRange {
    return prefixRange(this.root + SECTIONS[section]);
  }

  record(section: Section, name: string): string {
    return this.root + SECTIONS[section] + name;
  }

  /** The overrides of the service that the group is named after. Undefined if no service can have that name. */
  overrides(idPrefix: string): RequestRange | undefined {
    const { group } = this.name;
    return group.includes('/') ? undefined : prefixRange(`${OVERRIDES_PREFIX}${group}/${idPrefix}`);
  }
}
