/**
 * The internal RPC behind `?children`. Requires the same permission as a range over the whole prefix, and streams the
 * result in chunks with backpressure. Not exposed over gRPC.
 */
import type { ChildrenReader } from '../../../core/apply/children-reader.ts';
import { authorizeRange } from '../../../core/auth/authorization.ts';
import { RosterError } from '../../../core/errors.ts';
import { rpc } from '../../../core/rpc/rpc.ts';
import { prefixEnd } from '../../../core/util/bytes.ts';
import { bool, type Decoded, key, message, repeated, revision, sub } from '../../../core/wire/schema.ts';
import { type StreamMethod, stream } from '../../../lib/grpc/call/service.ts';
import type { RpcContext } from '../rpc/context.ts';
import { withGuards } from '../rpc/guard.ts';
import { PacedCall } from '../rpc/paced-call.ts';

/** Maximum number of children read and sent per event loop iteration. */
export const CHILDREN_PER_CHUNK_MAX = 500;
/** `key` and `range_end` span the whole prefix, because permissions are checked against that range. */
export const ChildrenCallRequest = message('rosterpb.ChildrenRequest', {
  key: key(1),
  range_end: key(2),
  prefix: key(3),
  delimiter: key(4),
  from: key(5),
  revision: revision(6),
  limit: revision(7),
  serializable: bool(8),
});
export type ChildrenCallRequest = Decoded<typeof ChildrenCallRequest>;

export const ChildMessage = message('rosterpb.Child', {
  name: key(1),
  group: bool(2),
  mod_revision: revision(3),
  /** The number of keys in the group, or -1 if they were not counted. */
  keys: revision(4),
});
export type ChildMessage = Decoded<typeof ChildMessage>;

/** Only the last chunk includes the revision that was read. */
export const ChildrenPiece = message('rosterpb.ChildrenPiece', {
  children: repeated(sub(1, () => ChildMessage)),
  revision: revision(2),
});
export type ChildrenPiece = Decoded<typeof ChildrenPiece>;

const childrenRpc = rpc('/rosterpb.KV/Children', ChildrenCallRequest, ChildrenPiece, {
  streaming: 'responses',
  access: { when: 'handler', checkRequest: authorizeRange },
});

export function buildChildrenRequest(
  parts: Pick<ChildrenCallRequest, 'prefix' | 'delimiter' | 'from' | 'revision' | 'limit' | 'serializable'>,
): ChildrenCallRequest {
  const { prefix } = parts;
  return { ...parts, key: prefix === '' ? '\0' : prefix, range_end: prefixEnd(prefix) };
}

export function createChildrenMethod(context: RpcContext): StreamMethod<ChildrenCallRequest, ChildrenPiece> {
  const method = stream(
    childrenRpc,
    (call, responder) =>
      new PacedCall<ChildrenCallRequest, ChildrenPiece>(context, call, responder, {
        open: (request) => {
          const reader = context.machine.openChildrenReader(request);
          return reader instanceof RosterError ? reader : { reader, next: () => readNextChunk(reader) };
        },
      }),
  );
  return withGuards(context, [method])[0] as StreamMethod<ChildrenCallRequest, ChildrenPiece>;
}

function readNextChunk(reader: ChildrenReader): ChildrenPiece | undefined | RosterError {
  const read = reader.step(CHILDREN_PER_CHUNK_MAX);
  if (read instanceof RosterError) return read;
  const children = read.map(({ name, group, modRevision, keys }) => ({
    name,
    group,
    mod_revision: modRevision ?? 0,
    keys: keys ?? -1,
  }));
  if (reader.done) return { children, revision: reader.pinned.revision };
  return children.length === 0 ? undefined : { children, revision: 0 };
}
