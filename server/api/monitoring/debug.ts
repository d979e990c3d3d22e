/**
 * Serves /debug/vars in Go's expvar format, using the values that Node.js provides, and an explanation in place of
 * /debug/pprof.
 */
import type { Hono } from 'hono';
import { readDescriptorLimit } from '../../../lib/host/descriptor-limit.ts';
import { redactArguments } from '../../config/secrets.ts';
import type { RpcContext } from '../rpc/context.ts';

const NO_PROFILES_MESSAGE = `Go profiles are not available. Use the Node.js tools instead: kill -USR1 PID opens the inspector
on 127.0.0.1:9229 (chrome://inspect); node --cpu-prof and node --heap-prof write profiles at exit.
`;

/** Adds the debugging endpoints to `app`. With `pprof`, requests for Go profiles get an explanation. */
export function mountDebug(app: Hono, context: RpcContext, pprof: boolean): void {
  app.get('/debug/vars', (c) => c.json(collectDebugVars(context)));
  if (pprof) app.all('/debug/pprof/*', (c) => c.text(NO_PROFILES_MESSAGE, 404));
}

function collectDebugVars({ node, identity }: RpcContext): object {
  const memory = process.memoryUsage();
  const status = node.status();
  const role = status.isLearner ? 'StateLearner' : 'StateFollower';
  return {
    cmdline: [...process.argv.slice(0, 2), ...redactArguments(process.argv.slice(2))],
    file_descriptor_limit: readDescriptorLimit(),
    memstats: {
      Alloc: memory.heapUsed,
      Sys: memory.rss,
      HeapAlloc: memory.heapUsed,
      HeapInuse: memory.heapUsed,
      HeapSys: memory.heapTotal,
      HeapIdle: memory.heapTotal - memory.heapUsed,
      OtherSys: memory.external,
    },
    'raft.status': {
      id: identity.memberId.toString(16),
      term: status.term,
      commit: status.commitIndex,
      applied: status.appliedIndex,
      lead: status.leader.toString(16),
      raftState: status.isLeader ? 'StateLeader' : role,
    },
  };
}
