/**
 * Persists the last applied entry, and the cluster state agreed as of that entry, in the `meta` bucket. The index and
 * term use etcd's key names and are 8-byte big-endian integers. The configuration is a ConfState, followed by the
 * agreed version.
 */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import type { Backend, BackendView } from '../mvcc/backend.ts';
import { ConfState } from '../raft/messages.ts';
import { createDefaultMessage, decode, encode } from '../wire/binary.ts';
import { message, string } from '../wire/schema.ts';

const INDEX_KEY = 'consistent_index';
const TERM_KEY = 'term';
const CONF_STATE_KEY = 'confState';
const TWO_POW_32 = 2 ** 32;

/** Encoded after the ConfState. A stored record may lack it, which means that no version was agreed. */
const Agreement = message('roster.Agreement', { release: string(15) });

export interface AppliedState {
  /** Index of the last applied entry; 0 if there is none. */
  index: number;
  /** Term of that entry. */
  term: number;
  /** The configuration after that entry. Has no voters if the member does not know of any yet. */
  conf: ConfState;
  /** The minimum version across all members, as agreed in the log. Empty if unknown. */
  release: string;
}

/** Returns the record for a state with no applied entries. */
export function createEmptyAppliedState(): AppliedState {
  return { index: 0, term: 0, conf: createDefaultMessage(ConfState), release: '' };
}

/**
 * Must be called immediately before the commit that persists the entries' effects, so that both become durable
 * atomically.
 */
export function writeAppliedState(backend: Backend, { index, term, conf, release }: AppliedState): void {
  backend.put('meta', INDEX_KEY, encodeUint64(index));
  backend.put('meta', TERM_KEY, encodeUint64(term));
  if (conf.voters.length === 0) return;
  const encoded = encode(ConfState, conf);
  const record = encode(Agreement, { release }, encoded.length);
  record.set(encoded);
  backend.put('meta', CONF_STATE_KEY, record);
}

/** Returns zeros and no voters for a fresh backend. Throws a DATA_LOSS RosterError if the record is corrupt. */
export function readAppliedState(backend: Pick<BackendView, 'get'>): AppliedState {
  return { index: readNumber(backend, INDEX_KEY), term: readNumber(backend, TERM_KEY), ...readConfAndVersion(backend) };
}

function encodeUint64(value: number): Uint8Array {
  const bytes = new Uint8Array(8);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, Math.floor(value / TWO_POW_32));
  view.setUint32(4, value % TWO_POW_32);
  return bytes;
}

function readNumber(backend: Pick<BackendView, 'get'>, name: string): number {
  const bytes = backend.get('meta', name);
  if (bytes === undefined) return 0;
  if (bytes.length === 8) {
    const view = new DataView(bytes.buffer, bytes.byteOffset, 8);
    const value = view.getUint32(0) * TWO_POW_32 + view.getUint32(4);
    if (Number.isSafeInteger(value)) return value;
  }
  throw otherError(GrpcStatus.DATA_LOSS, `the store is damaged: corrupt record ${name}`);
}

function readConfAndVersion(backend: Pick<BackendView, 'get'>): Pick<AppliedState, 'conf' | 'release'> {
  const bytes = backend.get('meta', CONF_STATE_KEY);
  if (bytes === undefined) return { conf: createDefaultMessage(ConfState), release: '' };
  try {
    return { conf: decode(ConfState, bytes), release: decode(Agreement, bytes).release };
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    throw otherError(GrpcStatus.DATA_LOSS, `the store is damaged: corrupt record ${CONF_STATE_KEY}`, { cause: error });
  }
}
