/** etcdserverpb.KV: runs stateless request validation, then either reads after a ReadIndex or proposes the write. */

import { estimateDeleteReadBytes, estimateTxnReadBytes } from '../../../core/apply/read-cost.ts';
import { isReadOnly, isSerializable } from '../../../core/apply/txn.ts';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { checkDeleteRange, checkPut, checkRange, checkTxn } from '../../../core/rpc/validate.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import { afterReadIndex, proposeRequest, type RpcContext } from './context.ts';
import { handleRange } from './range.ts';
import { createRangeStreamMethod } from './range-stream.ts';
import { withReservedMemory } from './read-budget.ts';

export function createKvMethods(context: RpcContext): Method[] {
  const store = () => context.machine.store;
  return [
    unary(rpcs.range, (call, request, done) => {
      const error = checkRange(request);
      if (error !== undefined) return done(error);
      handleRange(context, call, request, done);
    }),
    createRangeStreamMethod(context),
    unary(rpcs.put, (call, request, done) => {
      const error = checkPut(request);
      if (error !== undefined) return done(error);
      proposeRequest(context, call, { put: request }, done);
    }),
    unary(rpcs.deleteRange, (call, request, done) => {
      const error = checkDeleteRange(request);
      if (error !== undefined) return done(error);
      withReservedMemory(context.reads, estimateDeleteReadBytes(store(), request), call, done, (respond) =>
        proposeRequest(context, call, { delete_range: request }, respond),
      );
    }),
    unary(rpcs.txn, (call, request, done) => {
      const error = checkTxn(request, { maxTxnOps: context.limits.maxTxnOps });
      if (error !== undefined) return done(error);
      withReservedMemory(context.reads, estimateTxnReadBytes(store(), request), call, done, (respond) => {
        if (!isReadOnly(request)) return proposeRequest(context, call, { txn: request }, respond);
        const read = () => context.machine.readTxn(request);
        afterReadIndex(context, call, request, isSerializable(request), read, respond);
      });
    }),
    unary(rpcs.compact, (call, request, done) => {
      proposeRequest(context, call, { compaction: request }, (result) => {
        if (!request.physical || result instanceof RosterError) return done(result);
        context.machine.whenCompacted(request.revision, () => done(result));
      });
    }),
  ];
}
