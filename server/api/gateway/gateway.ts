/**
 * The JSON gateway. Serves etcd's `/v3/...` paths with the same handlers as gRPC, converting requests, responses and
 * errors to and from grpc-gateway's format (core/wire/json.ts). A WebSocket arrives here as a request with an unbounded
 * body (web-socket.ts).
 */
import { isUtf8 } from 'node:buffer';
import type { Context, Hono } from 'hono';
import { GrpcStatus, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import { AssertionError } from '../../../core/util/assert.ts';
import { encode } from '../../../core/wire/binary.ts';
import { fromJson, toJson } from '../../../core/wire/json.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import { isChunkedReply } from '../../../lib/grpc/call/chunked-reply.ts';
import type { RequestGate } from '../../../lib/grpc/call/request-gate.ts';
import type { Method, StreamMethod, UnaryMethod } from '../../../lib/grpc/call/service.ts';
import { messageTooLargeError } from '../../../lib/grpc/framing/message-reader.ts';
import { createBufferedBody } from '../http/buffered-body.ts';
import { HttpCall } from '../http/http-call.ts';
import { BodyTooLarge, readBody } from '../http/request-body.ts';
import { GRPC_OVERHEAD_BYTES } from '../rpc/context.ts';
import { streamChunkedJson } from './chunked-json.ts';
import { toErrorBody, toHttpStatus } from './grpc-status.ts';
import { JsonStreamSplitter } from './json-sequence.ts';
import { isLegacyPath } from './legacy-prefix.ts';
import { JSON_HEADERS, LineResponder } from './line-responder.ts';

/** A JSON body is larger than the message it encodes, because of base64 and field names. */
const JSON_OVERHEAD_FACTOR = 2;

/** Returns the maximum size of one JSON request. */
export function computeJsonLimit(maxRequestBytes: number): number {
  return (maxRequestBytes + GRPC_OVERHEAD_BYTES) * JSON_OVERHEAD_FACTOR;
}

/** Open streams are closed when `stopping` is aborted. */
export function mountGateway(
  app: Hono,
  methods: readonly Method[],
  maxRequestBytes: number,
  stopping?: AbortSignal,
): void {
  const open = new Set<LineResponder>();
  stopping?.addEventListener('abort', () => {
    for (const response of [...open]) response.abort(rosterError('Stopped'));
  });
  const messageBytesMax = maxRequestBytes + GRPC_OVERHEAD_BYTES;
  for (const method of methods) {
    for (const path of method.http) {
      app.post(path, (c) => {
        if (method.kind === 'unary') return handleUnary(c, method, messageBytesMax);
        const serve = method.streaming === 'responses' ? handleServerStream : handleDuplex;
        return serve(c, method, messageBytesMax, open);
      });
      app.all(path, (c) => toErrorResponse(c, otherError(GrpcStatus.UNIMPLEMENTED, 'Method Not Allowed')));
    }
  }
  app.all('/v3/*', (c) => toErrorResponse(c, otherError(GrpcStatus.NOT_FOUND, 'Not Found')));
}

function toErrorResponse(c: Context, error: RosterError): Response {
  const isLegacy = isLegacyPath(new URL(c.req.url).pathname);
  return c.json(toErrorBody(error, isLegacy), toHttpStatus(error, isLegacy) as 500);
}

/** Handlers fail only with a RosterError. Anything else is a bug and is rethrown, which stops the process. */
function expectRosterError(error: unknown): RosterError {
  if (error instanceof RosterError) return error;
  throw error;
}

/** Parses a request. etcd's gateway forwards requests over gRPC, so the gRPC message size limit also applies here. */
function parseRequest(type: MessageType<object>, text: string, messageBytesMax: number): object {
  const request = fromJson(type, text.trim() === '' ? '{}' : text);
  if (text.length > messageBytesMax) {
    const { length } = encode(type, request);
    if (length > messageBytesMax) throw messageTooLargeError(length, messageBytesMax);
  }
  return request;
}

/** Reads the request of a single-request call. */
async function readRequest(c: Context, type: MessageType<object>, messageBytesMax: number): Promise<object> {
  const bytesMax = messageBytesMax * JSON_OVERHEAD_FACTOR;
  const body = await readBody(c, bytesMax);
  if (body instanceof BodyTooLarge) {
    throw otherError(GrpcStatus.RESOURCE_EXHAUSTED, `request body larger than max (${body.bytes} vs. ${bytesMax})`);
  }
  if (!isUtf8(body)) {
    throw otherError(GrpcStatus.INVALID_ARGUMENT, 'proto: syntax error: invalid UTF-8 in string');
  }
  return parseRequest(type, body.toString('utf8'), messageBytesMax);
}

async function handleUnary(c: Context, method: UnaryMethod, messageBytesMax: number): Promise<Response> {
  const call = new HttpCall(c);
  call.takesPieces = true;
  let onSent: (() => void) | undefined;
  call.whenSent = (free) => {
    onSent = free;
  };
  try {
    const request = await readRequest(c, method.request, messageBytesMax);
    const result = await new Promise<object>((resolve) => {
      call.startDeadline(resolve);
      method.handle(call, request, (response) => {
        if (!call.cancelled) return resolve(response);
        if (isChunkedReply(response)) response.cancel();
        onSent?.();
        resolve(rosterError('Canceled'));
      });
    });
    if (result instanceof RosterError) return toErrorResponse(c, result);
    if (isChunkedReply(result)) return c.body(streamChunkedJson(method.response, result), 200, JSON_HEADERS);
    const text = toJson(method.response, result);
    return c.body(onSent === undefined ? text : createBufferedBody(Buffer.from(text), onSent), 200, JSON_HEADERS);
  } catch (error) {
    return toErrorResponse(c, expectRosterError(error));
  } finally {
    call.finish();
  }
}

/** Handles calls with one request and a chunked response. */
async function handleServerStream(
  c: Context,
  method: StreamMethod,
  messageBytesMax: number,
  open: Set<LineResponder>,
): Promise<Response> {
  let request: object;
  try {
    request = await readRequest(c, method.request, messageBytesMax);
  } catch (error) {
    return toErrorResponse(c, expectRosterError(error));
  }
  return runStream(c, method, open, async (handler) => {
    handler.message(request);
    handler.halfClose();
  });
}

/** Handles calls with a chunked response and any number of requests, which are read from the body as they arrive. */
function handleDuplex(
  c: Context,
  method: StreamMethod,
  messageBytesMax: number,
  open: Set<LineResponder>,
): Promise<Response> {
  return runStream(c, method, open, async (handler, { requests }) => {
    const sequence = new JsonStreamSplitter(messageBytesMax * JSON_OVERHEAD_FACTOR);
    const body = (c.req.raw.body ?? []) as unknown as AsyncIterable<Uint8Array>;
    for await (const chunk of body) {
      for (const text of sequence.push(chunk)) {
        if (!requests.open) await waitUntilOpen(requests);
        handler.message(parseRequest(method.request, text, messageBytesMax));
      }
    }
    sequence.end();
    handler.halfClose();
  });
}

function runStream(
  c: Context,
  method: StreamMethod,
  open: Set<LineResponder>,
  feed: (handler: ReturnType<StreamMethod['open']>, call: HttpCall) => Promise<void>,
): Promise<Response> {
  return new Promise((resolve) => {
    const call = new HttpCall(c);
    const responder = new LineResponder(method, call.requests, resolve);
    open.add(responder);
    responder.onFinish = () => {
      open.delete(responder);
      call.finish();
    };
    call.onCancel(() => responder.handleDisconnect());
    try {
      call.startDeadline((error) => responder.abort(error));
    } catch (error) {
      responder.end(expectRosterError(error));
      return;
    }
    const handler = method.open(call, responder);
    responder.onCancel = () => handler.cancel();
    feed(handler, call).catch((error: unknown) => {
      if (error instanceof AssertionError) throw error;
      // Any other error is a connection error that cut the body short.
      if (error instanceof RosterError) responder.abort(wrapDecodeError(error));
      else responder.handleDisconnect();
    });
  });
}

/** Resolves when the method is ready for more requests, or the call has ended. */
function waitUntilOpen(requests: RequestGate): Promise<void> {
  return new Promise((resolve) => {
    requests.onOpen = resolve;
  });
}

/** Adds the error prefix that grpc-gateway uses for client-streaming calls. */
function wrapDecodeError(error: RosterError): RosterError {
  if (error.status !== GrpcStatus.INVALID_ARGUMENT) return error;
  return otherError(error.status, `Failed to decode request: ${error.message}`, { cause: error });
}
