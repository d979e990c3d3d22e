/** Client operations and their results, as recorded for the checkers. */
import type { InternalRequest } from '../../../core/wire/stored.ts';

/** The effect of one operation on one key. `undefined` means that the key does not exist. */
export type KeyAction =
  | { readonly kind: 'put'; readonly value: string }
  | { readonly kind: 'read'; readonly value: string | undefined }
  | { readonly kind: 'delete'; readonly found: boolean }
  | { readonly kind: 'cas'; readonly expected: string | undefined; readonly value: string; readonly swapped: boolean };

/** A single client operation. Operations from the same client never overlap. */
export interface Operation {
  readonly id: number;
  readonly client: number;
  readonly what: string;
  /** Logical time of the call. Logical times are unique. */
  readonly calledAt: number;
  /** Infinity if the outcome is unknown. */
  returnedAt: number;
  readonly calledMs: number;
  /** Undefined for a read. */
  readonly request: Omit<InternalRequest, 'id'> | undefined;
  /** Whether the read may return stale data. */
  readonly local: boolean;
  /**
   * The request IDs under which the operation was proposed. All but one of these proposals are known to have failed.
   */
  readonly requestIds: bigint[];
  /** The serialized result. */
  result: string;
  /** The revision in the result, or 0 for an error. */
  revision: number;
  /** The values returned by a read, by key. */
  seen: ReadonlyMap<string, string> | undefined;
}

export function isIndeterminate(operation: Operation): boolean {
  return operation.returnedAt === Number.POSITIVE_INFINITY;
}
