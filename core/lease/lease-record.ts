/** Storage format for leases. The `lease` bucket maps an 8-byte big-endian ID to a StoredLease. */
import type { ByteString } from '../util/bytes.ts';
import { decode, encode } from '../wire/binary.ts';
import { StoredLease } from '../wire/stored.ts';

/** Encodes the ID as big-endian two's complement, so that negative IDs also work. */
export function encodeLeaseKey(id: bigint): ByteString {
  let key = '';
  for (let shift = 56n; shift >= 0n; shift -= 8n) key += String.fromCharCode(Number((id >> shift) & 0xffn));
  return key;
}

export function encodeLeaseValue(lease: StoredLease): Uint8Array {
  return encode(StoredLease, lease);
}

export function decodeLease(value: Uint8Array): StoredLease {
  return decode(StoredLease, value);
}
