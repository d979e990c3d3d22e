/** Lease references: callers can pass either a lease object or its ID. */
import { invalidOption } from './call-options.ts';

/** An ID can also be a string of 16 hexadecimal digits, as printed by `rosterctl`. */
export type LeaseReference = bigint | string | { readonly id: bigint };

/** Returns the lease ID to send in a request, or 0 for no lease. */
export function toLeaseId(lease: LeaseReference | undefined): bigint {
  if (lease === undefined) return 0n;
  if (typeof lease === 'bigint') return lease;
  if (typeof lease === 'number' && Number.isSafeInteger(lease)) return BigInt(lease);
  if (typeof lease === 'string') return parseLeaseId(lease);
  const { id, then } = (lease ?? {}) as { id?: LeaseReference; then?: unknown };
  if (id !== undefined && typeof id !== 'object') return toLeaseId(id);
  throw invalidOption('lease', 'a lease or a lease ID', lease, typeof then === 'function' ? '; await it first' : '');
}

function parseLeaseId(text: string): bigint {
  const isDecimal = /^\d+$/.test(text);
  // IDs printed by rosterctl almost always contain a letter. Sixteen digits without one are ambiguous: they could be
  // hexadecimal or decimal.
  if (isDecimal && text.length === 16) {
    throw invalidOption(
      'lease',
      'a lease or a lease ID',
      text,
      `; use 0x${text} for hexadecimal or BigInt('${text}') for decimal`,
    );
  }
  if (isDecimal || /^0x[\da-f]{1,16}$/i.test(text)) return BigInt(text);
  if (/^[\da-f]{1,16}$/i.test(text)) return BigInt(`0x${text}`);
  throw invalidOption('lease', 'a lease or a lease ID', text);
}
