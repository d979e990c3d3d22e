/**
 * Wraps the methods to count calls, messages, statuses and durations of every RPC. The counters are plain numbers,
 * formatted only when metrics are scraped.
 */
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import type { Streaming } from '../../../core/rpc/rpc.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { Copies } from '../../../lib/grpc/call/copies.ts';
import { GO_STATUS_NAMES } from '../../../lib/grpc/call/go-status.ts';
import type { CallContext, Method, StreamMethod, UnaryMethod } from '../../../lib/grpc/call/service.ts';
import type { DurationHistogram } from '../../member/measurements/duration-histogram.ts';
import { callHistogram } from './buckets.ts';
import { ClientRequests } from './client-requests.ts';

/** Counters of one RPC. `handled` has the gRPC status as its index. */
export interface CallCounts {
  readonly streaming: Streaming;
  started: number;
  readonly handled: number[];
  received: number;
  sent: number;
  /** Errors by text, for the RPC that etcd counts in that way. */
  readonly refusals: Map<string, number>;
  /** Streams that ended because a request could not be received or a response was not read. */
  readonly broken: { receive: number; send: number };
  /** Durations of calls with one request, from the request to the end of the response. */
  readonly succeeded: DurationHistogram;
  readonly failed: DurationHistogram;
}

/** By the path of the RPC. */
export type RpcCounts = ReadonlyMap<string, CallCounts>;

/** A unary call that took longer than {@link CountOptions.slowMs}. */
export interface SlowCall {
  readonly method: string;
  readonly tookMs: number;
  readonly remote: string;
  readonly code: string;
  /** The requested key, or the start of the range; never a value. */
  readonly key?: string;
}

export interface CountOptions {
  /** Limit above which unary calls are reported; 0: never. */
  readonly slowMs: number;
  readonly onSlow: (call: SlowCall) => void;
}

/** Statuses of streams that ended because a request was invalid. */
const UNREADABLE: ReadonlySet<number> = new Set([GrpcStatus.RESOURCE_EXHAUSTED, GrpcStatus.INVALID_ARGUMENT]);
/** Limit on the length of keys in reports, in characters. */
const KEY_LENGTH_MAX = 128;
/** These calls wait for other clients, so a long duration is normal. */
const WAITING: readonly string[] = [rpcs.lock, rpcs.campaign].map(({ path }) => path);

export interface CountedMethods {
  readonly methods: readonly Method[];
  readonly counts: RpcCounts;
  readonly clients: ClientRequests;
}

/** Returns the methods with counters added. */
export function counted(methods: readonly Method[], options: CountOptions): CountedMethods {
  const clients = new ClientRequests();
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
      succeeded: callHistogram(),
      failed: callHistogram(),
    };
    counts.set(method.path, count);
    return method.kind === 'unary' ? countUnary(method, count, clients, options) : countStream(method, count, clients);
  });
  return { methods: wrapped, counts, clients };
}

function add(count: CallCounts, status: number): void {
  count.handled[status] = (count.handled[status] ?? 0) + 1;
}

function countUnary(
  method: UnaryMethod,
  count: CallCounts,
  clients: ClientRequests,
  { slowMs, onSlow }: CountOptions,
): UnaryMethod {
  const limitMs = slowMs > 0 && !WAITING.includes(method.path) ? slowMs : Number.POSITIVE_INFINITY;
  return {
    ...method,
    handle(call, request, done) {
      count.started++;
      count.received++;
      clients.add(method.kind, call);
      const beganMs = performance.now();
      method.handle(call, request, (result) => {
        const tookMs = performance.now() - beganMs;
        // The client of a cancelled call got the status of the cancellation.
        const status = call.cancelled ? cancelStatus(call) : result instanceof RosterError ? result.status : 0;
        add(count, status);
        if (status === 0) {
          count.sent++;
          count.succeeded.observe(tookMs);
        } else count.failed.observe(tookMs);
        if (method.path === rpcs.memberPromote.path && result instanceof RosterError && result.code !== 'Other') {
          count.refusals.set(result.message, (count.refusals.get(result.message) ?? 0) + 1);
        }
        if (tookMs > limitMs) onSlow(slowCall(method.path, tookMs, status, call, request));
        done(result);
      });
    },
  };
}

function slowCall(method: string, tookMs: number, status: number, call: CallContext, request: object): SlowCall {
  const key: unknown = 'key' in request ? request.key : undefined;
  return {
    method,
    tookMs: Math.round(tookMs),
    remote: call.remote,
    code: GO_STATUS_NAMES[status] ?? 'Unknown',
    ...(typeof key === 'string' ? { key: key.slice(0, KEY_LENGTH_MAX) } : {}),
  };
}

function cancelStatus(call: CallContext): GrpcStatus {
  return call.cancelStatus ?? GrpcStatus.CANCELLED;
}

function countStream(method: StreamMethod, count: CallCounts, clients: ClientRequests): StreamMethod {
  return {
    ...method,
    open(call, responder) {
      count.started++;
      clients.add(method.kind, call);
      const beganMs = method.streaming === 'responses' ? performance.now() : undefined;
      const { end, send } = responder;
      responder.send = (response) => {
        count.sent += response instanceof Copies ? response.values.length : 1;
        return send.call(responder, response);
      };
      responder.end = (error) => {
        add(count, error?.status ?? 0);
        if (beganMs !== undefined) {
          (error === undefined ? count.succeeded : count.failed).observe(performance.now() - beganMs);
        }
        end.call(responder, error);
      };
      call.onCancel(() => {
        const status = cancelStatus(call);
        add(count, status);
        if (UNREADABLE.has(status)) count.broken.receive++;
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
