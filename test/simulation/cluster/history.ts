/** The operations of clients and their results, which the checkers examine. */
import type { InternalRequest } from '../../../core/wire/stored.ts';

/** The effect of one operation on one key. `undefined` means that the key does not exist. */
export type KeyAction =
  | { readonly kind: 'put'; readonly value: string }
  | { readonly kind: 'read'; readonly value: string | undefined }
  | { readonly kind: 'delete'; readonly found: boolean }
  | { readonly kind: 'cas'; readonly expected: string | undefined; readonly value: string; readonly swapped: boolean };

/** One operation. Operations of the same client do not overlap. */
export interface Operation {
  readonly id: number;
  readonly client: number;
  readonly what: string;
  /** Moments are counted, so that no two are equal. */
  readonly calledAt: number;
  /** Infinity if the outcome is not known. */
  returnedAt: number;
  readonly calledMs: number;
  /** Undefined for a read. */
  readonly request: Omit<InternalRequest, 'id'> | undefined;
  /** Whether the read may return an older state. */
  readonly local: boolean;
  /** The ids under which it was proposed. All but one of these proposals are known to have failed. */
  readonly requestIds: bigint[];
  /** The result as text. */
  result: string;
  /** The revision in the result, or 0 for an error, which has none. */
  revision: number;
  /** The values that a read has returned, by key. */
  seen: ReadonlyMap<string, string> | undefined;
}

export function isOpen(operation: Operation): boolean {
  return operation.returnedAt === Number.POSITIVE_INFINITY;
}
