/** etcdserverpb.KV: runs stateless request validation, then either reads after a ReadIndex or proposes the write. */

import { deleteReadBytes, txnReadBytes } from '../../../core/apply/read-cost.ts';
import { isReadOnly, isSerializable } from '../../../core/apply/txn.ts';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { checkDeleteRange, checkPut, checkRange, checkTxn } from '../../../core/rpc/validate.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import { afterReadIndex, proposed, type RpcContext } from './context.ts';
import { rangeCall } from './range.ts';
import { rangeStreamMethod } from './range-stream.ts';
import { withMemory } from './read-budget.ts';

export function kvMethods(context: RpcContext): Method[] {
  const store = () => context.machine.store;
  return [
    unary(rpcs.range, (call, request, done) => {
      const refusal = checkRange(request);
      if (refusal !== undefined) return done(refusal);
      rangeCall(context, call, request, done);
    }),
    rangeStreamMethod(context),
    unary(rpcs.put, (call, request, done) => {
      const refusal = checkPut(request);
      if (refusal !== undefined) return done(refusal);
      proposed(context, call, { put: request }, done);
    }),
    unary(rpcs.deleteRange, (call, request, done) => {
      const refusal = checkDeleteRange(request);
      if (refusal !== undefined) return done(refusal);
      withMemory(context.reads, deleteReadBytes(store(), request), call, done, (answer) =>
        proposed(context, call, { delete_range: request }, answer),
      );
    }),
    unary(rpcs.txn, (call, request, done) => {
      const refusal = checkTxn(request, { maxTxnOps: context.limits.maxTxnOps });
      if (refusal !== undefined) return done(refusal);
      withMemory(context.reads, txnReadBytes(store(), request), call, done, (answer) => {
        if (!isReadOnly(request)) return proposed(context, call, { txn: request }, answer);
        const read = () => context.machine.readTxn(request);
        afterReadIndex(context, call, request, isSerializable(request), read, answer);
      });
    }),
    unary(rpcs.compact, (call, request, done) => {
      proposed(context, call, { compaction: request }, (answer) => {
        if (!request.physical || answer instanceof RosterError) return done(answer);
        context.machine.whenCompacted(request.revision, () => done(answer));
      });
    }),
  ];
}
