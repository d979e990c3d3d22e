/** Builds a member's RPCs, including their guards, counters, and recent load statistics. */
import type { Node } from '../../../core/node/node.ts';
import { type InstrumentedMethods, instrumentMethods, type SlowCall } from '../../api/monitoring/call-counts.ts';
import { SlowCallReporter } from '../../api/monitoring/slow-reports.ts';
import { createRpcContext, type RpcContext } from '../../api/rpc/context.ts';
import { createAllMethods } from '../../api/rpc/methods.ts';
import type { Security } from '../../api/security/security.ts';
import type { AuditSink } from '../../config/audit-log.ts';
import type { Logger } from '../../config/log.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { TrafficSampler } from '../../console/traffic.ts';
import type { Quota } from '../../member/maintenance/quota.ts';
import type { Measurements } from '../../member/measurements/measurements.ts';
import type { Storage } from '../../member/start/storage.ts';

export interface RpcDeps {
  readonly flags: ServeFlags;
  readonly log: Logger;
  readonly storage: Pick<Storage, 'machine' | 'identity'>;
  readonly node: Node;
  readonly security: Security;
  readonly quota: Quota;
  readonly audit: AuditSink | undefined;
  readonly measurements: Measurements;
  readonly readCaBundle: () => string;
  /** Aborted when the member stops. */
  readonly stopping: AbortSignal;
}

export interface Rpcs extends InstrumentedMethods {
  readonly context: RpcContext;
  readonly traffic: TrafficSampler;
}

export function createRpcs(deps: RpcDeps): Rpcs {
  const { flags, log, storage, node, security, quota, audit, measurements, stopping } = deps;
  const context = createRpcContext({
    identity: storage.identity,
    node,
    machine: storage.machine,
    security,
    limits: {
      maxTxnOps: flags['max-txn-ops'],
      maxRequestBytes: flags['max-request-bytes'],
      electionMs: flags['election-timeout'],
    },
    quota,
    ...(audit === undefined ? {} : { audit }),
    stopping,
    readCaBundle: deps.readCaBundle,
  });
  const slowCalls = new SlowCallReporter((slow: SlowCall) => log.warn(slow, 'request took too long'));
  const methods = instrumentMethods(createAllMethods(context), {
    slowMs: flags['warning-unary-request-duration'],
    onSlow: (slow) => slowCalls.add(slow),
  });
  return { ...methods, context, traffic: new TrafficSampler(methods.counts, measurements.walWrite, stopping) };
}
