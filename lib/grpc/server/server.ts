/**
 * The gRPC handler for HTTP/2 streams: routes each call to its method and rejects invalid requests with grpc-go's error
 * messages. call.ts handles the call itself.
 */

import { GrpcStatus, type RosterError } from '../../../core/errors.ts';
import { assert } from '../../../core/util/assert.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import type { RequestQueue } from '../call/request-queue.ts';
import type { Method } from '../call/service.ts';
import { AssemblyMemory } from '../framing/message-reader.ts';
import type { RequestHeaders } from '../http2/header-list.ts';
import type { Http2Stream } from '../http2/stream.ts';
import type { CallEnvironment, MessageByteCounts, ServerCall } from './call.ts';
import { DeadlineWheel, parseTimeout } from './deadlines.ts';
import { encodeTrailersOnly } from './status.ts';
import { StreamCall } from './stream-call.ts';
import { UnaryCall } from './unary-call.ts';

/** Total memory for incomplete request messages across all connections. */
export const ASSEMBLY_BYTES_MAX = 256 * 1024 * 1024;

export interface GrpcOptions {
  /** Maximum size of a request message after decompression; larger ones are rejected with RESOURCE_EXHAUSTED. */
  readonly maxRequestBytes: number;
  /** See {@link ASSEMBLY_BYTES_MAX}. */
  readonly assemblyBytesMax?: number;
  /** If absent, every request is handled as it arrives. */
  readonly queue?: RequestQueue;
  /**
   * Called when a method throws anything other than a RosterError, which is a bug. The client has received INTERNAL,
   * except after an AssertionError, in which case `onBug` must stop the process.
   */
  readonly onBug: (error: unknown) => void;
}

export interface GrpcHandler {
  /** Serves one stream. Pass it as `Http2Options.onStream`. */
  (stream: Http2Stream): void;
  /** Totals since startup. */
  readonly traffic: Readonly<MessageByteCounts>;
  /**
   * Ends all current and future streaming calls with `error`. Used at shutdown, because they never end on their own.
   */
  endStreams(error: RosterError): void;
}

/** True if the content type marks the request as gRPC rather than plain HTTP. */
export function isGrpc(headers: RequestHeaders): boolean {
  const type = headers.get('content-type');
  if (type === undefined || !type.startsWith('application/grpc')) return false;
  return type.length === 16 || type[16] === '+' || type[16] === ';';
}

/** Creates the handler for streams that call one of `methods`. */
export function createGrpcHandler(methods: readonly Method[], options: GrpcOptions): GrpcHandler {
  const router = new Router(methods);
  const streaming = new Set<StreamCall>();
  let shutdownError: RosterError | undefined;
  const environment: CallEnvironment = {
    maxRequestBytes: options.maxRequestBytes,
    memory: new AssemblyMemory(options.assemblyBytesMax ?? ASSEMBLY_BYTES_MAX),
    deadlines: new DeadlineWheel(),
    queue: options.queue,
    traffic: { received: 0, sent: 0 },
    onBug: options.onBug,
  };
  const serve = (stream: Http2Stream): void => {
    const { headers } = stream;
    const timeout = headers.get('grpc-timeout');
    const afterMs = timeout === undefined ? undefined : parseTimeout(timeout);
    const rejection = validateRequest(headers, afterMs);
    if (rejection !== undefined) {
      stream.sendHeaders(rejection, true);
      return;
    }
    const method = router.find(headers.path);
    if (method === undefined) {
      stream.sendHeaders(encodeTrailersOnly(GrpcStatus.UNIMPLEMENTED, router.describeUnknownPath(headers.path)), true);
      return;
    }
    if (shutdownError !== undefined && method.kind !== 'unary') {
      stream.sendHeaders(encodeTrailersOnly(shutdownError.status, shutdownError.message), true);
      return;
    }
    const call: ServerCall =
      method.kind === 'unary'
        ? new UnaryCall(environment, stream, method)
        : new StreamCall(environment, stream, method, streaming);
    stream.events = call;
    if (typeof afterMs === 'number') environment.deadlines.set(call, afterMs);
    if (call instanceof StreamCall) call.start();
  };
  const endStreams = (error: RosterError): void => {
    shutdownError = error;
    for (const call of [...streaming]) call.fail(error.status, error.message);
  };
  return Object.assign(serve, { endStreams, traffic: environment.traffic });
}

/** Returns the error response for an invalid request, or undefined if it is valid. `afterMs` is its parsed timeout. */
function validateRequest(headers: RequestHeaders, afterMs: number | string | undefined): Uint8Array | undefined {
  const type = headers.get('content-type');
  // As in grpc-go, an unknown format after the plus sign means protobuf.
  if (type !== 'application/grpc' && !isGrpc(headers)) {
    const message = `invalid gRPC request content-type ${JSON.stringify(type ?? '')}`;
    return encodeTrailersOnly(GrpcStatus.INVALID_ARGUMENT, message, 415);
  }
  if (typeof afterMs === 'string') {
    return encodeTrailersOnly(GrpcStatus.INTERNAL, `malformed grpc-timeout: ${afterMs}`, 400);
  }
  if (headers.method !== 'POST') {
    const method = JSON.stringify(headers.method);
    return encodeTrailersOnly(
      GrpcStatus.INTERNAL,
      `Received a HEADERS frame with :method ${method} which should be POST`,
      405,
    );
  }
  if (afterMs !== undefined && afterMs <= 0) {
    return encodeTrailersOnly(GrpcStatus.DEADLINE_EXCEEDED, 'context deadline exceeded');
  }
  const encoding = headers.get('grpc-encoding');
  if (encoding !== undefined && encoding !== '' && encoding !== 'identity' && encoding !== 'gzip') {
    const message = `grpc: Decompressor is not installed for grpc-encoding ${JSON.stringify(encoding)}`;
    return encodeTrailersOnly(GrpcStatus.UNIMPLEMENTED, message, 200, [['grpc-accept-encoding', 'identity,gzip']]);
  }
  return undefined;
}

/** Methods by path. */
class Router {
  readonly #methods = new Map<string, Method>();
  readonly #services = new Set<string>();

  constructor(methods: readonly Method[]) {
    for (const method of methods) {
      assert(/^\/[^/]+\/[^/]+$/.test(method.path), `method path ${method.path}: not /package.Service/Method`);
      assert(!this.#methods.has(method.path), `method path ${method.path}: registered twice`);
      this.#methods.set(method.path, method);
      this.#services.add(method.path.slice(1, method.path.lastIndexOf('/')));
    }
  }

  find(path: string): Method | undefined {
    return this.#methods.get(path);
  }

  /** Returns grpc-go's error message for a path that matches no method. */
  describeUnknownPath(path: string): string {
    const text = byteStringToUtf8(path);
    const slash = text.lastIndexOf('/');
    if (!text.startsWith('/') || slash === 0) return `malformed method name: ${JSON.stringify(text)}`;
    const service = text.slice(1, slash);
    if (!this.#services.has(service)) return `unknown service ${service}`;
    return `unknown method ${text.slice(slash + 1)} for service ${service}`;
  }
}
