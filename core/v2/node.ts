/** The v2 API's representation of files and directories, and the shape of its responses. */
import type { ByteString } from '../util/bytes.ts';
import type { V2Action } from '../wire/stored.ts';

export interface V2Node {
  readonly path: ByteString;
  /** `undefined` for a directory. */
  readonly value: Uint8Array | undefined;
  readonly dir: boolean;
  /** Expiry time in wall-clock milliseconds; 0 for never, unless `lease` is set. */
  readonly expiresMs: number;
  /** The lease that a v3 client attached the node to, or 0 for none. Only the lease itself tracks the expiry time. */
  readonly lease: bigint;
  readonly modified: number;
  readonly created: number;
  /** A directory's children, if requested. */
  nodes?: V2Node[];
}

/** The result of a read or write, or an event. */
export interface V2Result {
  /** NONE for a read. */
  readonly action: (typeof V2Action.values)[keyof typeof V2Action.values];
  readonly node: V2Node;
  readonly prevNode: V2Node | undefined;
  /** Whether only the TTL was refreshed, without notifying watchers. */
  readonly refresh: boolean;
  /** The store's revision after the operation. */
  readonly index: number;
  /** Wall-clock time of the write; 0 if unknown. */
  readonly timeMs: number;
}
