/** A lease as callers name it: the one that they keep, or its id. */
import { wrong } from './call-options.ts';

/** An id can be a text as `rosterctl` prints it, too: 16 hexadecimal digits. */
export type LeaseReference = bigint | string | { readonly id: bigint };

/** The id in a request; 0 for no lease. */
export function leaseId(lease: LeaseReference | undefined): bigint {
  if (lease === undefined) return 0n;
  if (typeof lease === 'bigint') return lease;
  if (typeof lease === 'number' && Number.isSafeInteger(lease)) return BigInt(lease);
  if (typeof lease === 'string') return idOf(lease);
  const { id, then } = (lease ?? {}) as { id?: LeaseReference; then?: unknown };
  if (id !== undefined && typeof id !== 'object') return leaseId(id);
  throw wrong('lease', 'a lease or a lease ID', lease, typeof then === 'function' ? '; await it first' : '');
}

function idOf(text: string): bigint {
  const isDecimal = /^\d+$/.test(text);
  // An id that rosterctl prints has letters nearly always. Without one, it could be another lease in decimal digits.
  if (isDecimal && text.length === 16) {
    throw wrong(
      'lease',
      'a lease or a lease ID',
      text,
      `; use 0x${text} for hexadecimal or BigInt('${text}') for decimal`,
    );
  }
  if (isDecimal || /^0x[\da-f]{1,16}$/i.test(text)) return BigInt(text);
  if (/^[\da-f]{1,16}$/i.test(text)) return BigInt(`0x${text}`);
  throw wrong('lease', 'a lease or a lease ID', text);
}
