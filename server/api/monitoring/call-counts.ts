/**
 * Wraps RPC methods to record calls, messages, statuses and durations. The counters are plain numbers and are formatted
 * only at scrape time.
 */
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import type { StreamingMode } from '../../../core/rpc/rpc.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { FanOutResponse } from '../../../lib/grpc/call/fan-out-response.ts';
import { GO_STATUS_NAMES } from '../../../lib/grpc/call/go-status.ts';
import type { CallContext, Method, StreamMethod, UnaryMethod } from '../../../lib/grpc/call/service.ts';
import type { DurationHistogram } from '../../member/measurements/duration-histogram.ts';
import { createCallHistogram } from './buckets.ts';
import { ClientRequestCounter } from './client-requests.ts';

/** Counters for one RPC. `handled` is indexed by gRPC status. */
export interface CallCounts {
  readonly streaming: StreamingMode;
  started: number;
  readonly handled: number[];
  received: number;
  sent: number;
  /** Error counts by message. Used only for MemberPromote, as in etcd. */
  readonly refusals: Map<string, number>;
  /** Streams that ended because a request could not be received or a response was not read. */
  readonly broken: { receive: number; send: number };
  /** Durations of single-request calls, from the request to the end of the response. */
  readonly succeeded: DurationHistogram;
  readonly failed: DurationHistogram;
}

/** Keyed by RPC path. */
export type RpcCounts = ReadonlyMap<string, CallCounts>;

/** A unary call that took longer than {@link InstrumentOptions.slowMs}. */
export interface SlowCall {
  readonly method: string;
  readonly tookMs: number;
  readonly remote: string;
  readonly code: string;
  /** The requested key, or the start of the range; never a value. */
  readonly key?: string;
}

export interface InstrumentOptions {
  /** Unary calls slower than this are reported. 0 disables reporting. */
  readonly slowMs: number;
  readonly onSlow: (call: SlowCall) => void;
}

/** Statuses of streams that ended because a request was invalid. */
const INVALID_REQUEST_STATUSES: ReadonlySet<number> = new Set([
  GrpcStatus.RESOURCE_EXHAUSTED,
  GrpcStatus.INVALID_ARGUMENT,
]);
/** Keys in reports are truncated to this many characters. */
const KEY_LENGTH_MAX = 128;
/** These calls block on other clients, so long durations are normal. */
const BLOCKING_RPCS: readonly string[] = [rpcs.lock, rpcs.campaign].map(({ path }) => path);

export interface InstrumentedMethods {
  readonly methods: readonly Method[];
  readonly counts: RpcCounts;
  readonly clients: ClientRequestCounter;
}

/** Wraps the methods with counters. */
export function instrumentMethods(methods: readonly Method[], options: InstrumentOptions): InstrumentedMethods {
  const clients = new ClientRequestCounter();
  const counts = new Map<string, CallCounts>();
  const wrapped = methods.map((method) => {
    const count: CallCounts = {
      streaming: method.streaming,
      started: 0,
      handled: [],
      received: 0,
      sent: 0,
      refusals: new Map(),
      broken: { receive: 0, send: 0 },
      succeeded: createCallHistogram(),
      failed: createCallHistogram(),
    };
    counts.set(method.path, count);
    return method.kind === 'unary'
      ? instrumentUnary(method, count, clients, options)
      : instrumentStream(method, count, clients);
  });
  return { methods: wrapped, counts, clients };
}

function recordStatus(count: CallCounts, status: number): void {
  count.handled[status] = (count.handled[status] ?? 0) + 1;
}

function instrumentUnary(
  method: UnaryMethod,
  count: CallCounts,
  clients: ClientRequestCounter,
  { slowMs, onSlow }: InstrumentOptions,
): UnaryMethod {
  const limitMs = slowMs > 0 && !BLOCKING_RPCS.includes(method.path) ? slowMs : Number.POSITIVE_INFINITY;
  return {
    ...method,
    handle(call, request, done) {
      count.started++;
      count.received++;
      clients.add(method.kind, call);
      const beganMs = performance.now();
      method.handle(call, request, (result) => {
        const tookMs = performance.now() - beganMs;
        // If the call was canceled, record the status that the client saw.
        const status = call.cancelled ? getCancelStatus(call) : result instanceof RosterError ? result.status : 0;
        recordStatus(count, status);
        if (status === 0) {
          count.sent++;
          count.succeeded.observe(tookMs);
        } else count.failed.observe(tookMs);
        if (method.path === rpcs.memberPromote.path && result instanceof RosterError && result.code !== 'Other') {
          count.refusals.set(result.message, (count.refusals.get(result.message) ?? 0) + 1);
        }
        if (tookMs > limitMs) onSlow(describeSlowCall(method.path, tookMs, status, call, request));
        done(result);
      });
    },
  };
}

function describeSlowCall(
  method: string,
  tookMs: number,
  status: number,
  call: CallContext,
  request: object,
): SlowCall {
  const key: unknown = 'key' in request ? request.key : undefined;
  return {
    method,
    tookMs: Math.round(tookMs),
    remote: call.remote,
    code: GO_STATUS_NAMES[status] ?? 'Unknown',
    ...(typeof key === 'string' ? { key: key.slice(0, KEY_LENGTH_MAX) } : {}),
  };
}

function getCancelStatus(call: CallContext): GrpcStatus {
  return call.cancelStatus ?? GrpcStatus.CANCELLED;
}

function instrumentStream(method: StreamMethod, count: CallCounts, clients: ClientRequestCounter): StreamMethod {
  return {
    ...method,
    open(call, responder) {
      count.started++;
      clients.add(method.kind, call);
      const beganMs = method.streaming === 'responses' ? performance.now() : undefined;
      const { end, send } = responder;
      responder.send = (response) => {
        count.sent += response instanceof FanOutResponse ? response.values.length : 1;
        return send.call(responder, response);
      };
      responder.end = (error) => {
        recordStatus(count, error?.status ?? 0);
        if (beganMs !== undefined) {
          (error === undefined ? count.succeeded : count.failed).observe(performance.now() - beganMs);
        }
        end.call(responder, error);
      };
      call.onCancel(() => {
        const status = getCancelStatus(call);
        recordStatus(count, status);
        if (INVALID_REQUEST_STATUSES.has(status)) count.broken.receive++;
        else if (status === GrpcStatus.INTERNAL) count.broken.send++;
      });
      const handler = method.open(call, responder);
      const { message } = handler;
      handler.message = (request) => {
        count.received++;
        message.call(handler, request);
      };
      return handler;
    },
  };
}
