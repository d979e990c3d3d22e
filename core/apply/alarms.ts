/**
 * Active alarms: a member is out of space, or its state has diverged from the other members'. Persists alarms in the
 * `alarm` bucket and rejects the requests that they block, identically on every replica. Members raise and clear alarms
 * through proposals.
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../errors.ts';
import type { Backend } from '../mvcc/backend.ts';
import { estimateEntryCost } from '../rpc/cost.ts';
import type { ByteString } from '../util/bytes.ts';
import { decode, encode } from '../wire/binary.ts';
import { AlarmAction, type AlarmMember, type AlarmResponse, AlarmType } from '../wire/messages.ts';
import { type AlarmChange, type InternalRequest, StoredAlarm } from '../wire/stored.ts';
import { createHeader } from './header.ts';

const { ACTIVATE, DEACTIVATE } = AlarmAction.values;
const { NONE, NOSPACE, CORRUPT } = AlarmType.values;

export class Alarms {
  #backend: Backend;
  /** Keyed by row key, and therefore sorted by member and type. */
  #activeAlarms = new Map<ByteString, StoredAlarm>();
  #noSpace = false;
  #corrupt = false;

  /** Starts empty regardless of the backend's contents; see {@link restore}. */
  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /**
   * Loads the alarms from `backend` and uses that backend from then on. Throws a DATA_LOSS RosterError if a row is not
   * a valid alarm.
   */
  restore(backend: Backend = this.#backend): void {
    const raised = new Map<ByteString, StoredAlarm>();
    backend.scan('alarm', '', undefined, (key, value) => {
      const alarm = decodeAlarm(value);
      if (alarm === undefined || encodeRowKey(alarm) !== key) {
        throw otherError(GrpcStatus.DATA_LOSS, 'the store is damaged: corrupt alarm record');
      }
      raised.set(key, alarm);
      return true;
    });
    this.#backend = backend;
    this.#activeAlarms = raised;
    this.#updateFlags();
  }

  /** Returns the alarms of the given type (all alarms for NONE), sorted by member. */
  list(type: number = NONE): AlarmMember[] {
    return [...this.#activeAlarms.values()]
      .filter(({ alarm }) => type === NONE || alarm === type)
      .map(({ memberID, alarm }) => ({ memberID, alarm }));
  }

  /**
   * Looks up a member's alarm. `automatic` means that the member raised the alarm itself and can therefore clear it.
   */
  find(memberID: bigint, alarm: number): { readonly automatic: boolean } | undefined {
    return this.#activeAlarms.get(encodeRowKey({ memberID, alarm }));
  }

  /**
   * Returns the error to reject `request` with if an active alarm blocks it (etcd: applierV3Corrupt, applierV3Capped).
   */
  refusal(request: InternalRequest): RosterError | undefined {
    if (this.#corrupt && touchesKeys(request)) return rosterError('Corrupt');
    if (this.#noSpace && estimateEntryCost(request) > 0) return rosterError('NoSpace');
    return undefined;
  }

  // ---- mutations, applied in log order

  /** Raises or clears one alarm. The response contains that alarm, or is empty if nothing changed. */
  apply({ action, memberID, alarm, automatic }: AlarmChange, revision: number): AlarmResponse {
    const respond = (alarms: AlarmMember[]) => ({ header: createHeader(revision), alarms });
    if (action === ACTIVATE && alarm !== NONE) {
      const existing = this.#activeAlarms.get(encodeRowKey({ memberID, alarm }));
      if (existing === undefined) this.#put({ memberID, alarm, automatic });
      // A manually raised alarm stays active until it is cleared manually.
      else if (existing.automatic && !automatic) this.#put({ memberID, alarm, automatic: false });
      return respond([{ memberID, alarm }]);
    }
    if (action === DEACTIVATE) {
      const existing = this.#activeAlarms.get(encodeRowKey({ memberID, alarm }));
      if (existing === undefined || (automatic && !existing.automatic)) return respond([]);
      this.#delete(existing);
      return respond([{ memberID, alarm }]);
    }
    return respond([]);
  }

  /** Drops the alarms that a removed member raised itself, since it can no longer clear them. */
  clearMemberAlarms(memberID: bigint): void {
    for (const alarm of [...this.#activeAlarms.values()]) {
      if (alarm.memberID === memberID && alarm.automatic) this.#delete(alarm);
    }
  }

  #put(alarm: StoredAlarm): void {
    const key = encodeRowKey(alarm);
    this.#activeAlarms.set(key, alarm);
    this.#activeAlarms = new Map([...this.#activeAlarms].sort(([a], [b]) => (a < b ? -1 : 1)));
    this.#backend.put('alarm', key, encode(StoredAlarm, alarm));
    this.#updateFlags();
  }

  #delete(alarm: StoredAlarm): void {
    const key = encodeRowKey(alarm);
    this.#activeAlarms.delete(key);
    this.#backend.delete('alarm', key);
    this.#updateFlags();
  }

  #updateFlags(): void {
    const all = [...this.#activeAlarms.values()];
    this.#noSpace = all.some(({ alarm }) => alarm === NOSPACE);
    this.#corrupt = all.some(({ alarm }) => alarm === CORRUPT);
  }
}

/** These requests are rejected during a CORRUPT alarm so that the corruption does not spread. */
function touchesKeys(request: InternalRequest): boolean {
  return (
    request.put !== undefined ||
    request.txn !== undefined ||
    request.delete_range !== undefined ||
    request.v2 !== undefined ||
    request.compaction !== undefined ||
    request.lease_grant !== undefined ||
    request.lease_revoke !== undefined
  );
}

/** The 8-byte big-endian member ID, followed by the alarm type. */
function encodeRowKey({ memberID, alarm }: AlarmMember): ByteString {
  let key = '';
  for (let shift = 56n; shift >= 0n; shift -= 8n) key += String.fromCharCode(Number((memberID >> shift) & 0xffn));
  return key + String.fromCharCode(alarm & 0xff);
}

function decodeAlarm(value: Uint8Array): StoredAlarm | undefined {
  try {
    return decode(StoredAlarm, value);
  } catch (error) {
    if (error instanceof RosterError) return undefined;
    throw error;
  }
}
