/** Sends gRPC calls through the in-memory HTTP/2 client to methods whose behavior the test controls. */

import { PUBLIC_ACCESS } from '../../../core/rpc/access.ts';
import { rpc } from '../../../core/rpc/rpc.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { PutRequest, PutResponse, RangeRequest, RangeResponse } from '../../../core/wire/messages.ts';
import type { CallContext, Method, Responder, UnaryCallback } from '../../../lib/grpc/call/service.ts';
import type { HeaderField } from '../../../lib/grpc/http2/header-list.ts';
import { createGrpcHandler, type GrpcHandler, type GrpcOptions } from '../../../lib/grpc/server/server.ts';
import { Client, data, open } from './http2/support.ts';

export const PUT = '/etcdserverpb.KV/Put';
export const WATCH = '/etcdserverpb.Watch/Watch';
export const MAX_REQUEST_BYTES = 1000;

export interface RecordedUnaryCall {
  readonly call: CallContext;
  readonly request: PutRequest;
  readonly done: UnaryCallback<object>;
}

export class RecordedStreamCall {
  readonly call: CallContext;
  readonly responder: Responder<object>;
  readonly requests: RangeRequest[] = [];
  halfClosed = false;
  cancels = 0;

  constructor(call: CallContext, responder: Responder<object>) {
    this.call = call;
    this.responder = responder;
  }
}

export class GrpcHarness {
  readonly client: Client;
  readonly handler: GrpcHandler;
  readonly unary: RecordedUnaryCall[] = [];
  readonly streams: RecordedStreamCall[] = [];
  readonly bugs: unknown[] = [];
  /** Called for each unary call after it is recorded. */
  onUnary: (seen: RecordedUnaryCall) => void = () => {};
  onOpen: (seen: RecordedStreamCall) => void = () => {};

  constructor(options: Partial<GrpcOptions> = {}) {
    const methods: Method[] = [
      {
        ...rpc(PUT, PutRequest, PutResponse, { access: PUBLIC_ACCESS }),
        kind: 'unary',
        handle: (call: CallContext, request: PutRequest, done: UnaryCallback<object>) => {
          const seen = { call, request, done };
          this.unary.push(seen);
          this.onUnary(seen);
        },
      },
      {
        ...rpc(WATCH, RangeRequest, RangeResponse, { access: PUBLIC_ACCESS, streaming: 'both' }),
        kind: 'stream',
        open: (call: CallContext, responder: Responder<object>) => {
          const seen = new RecordedStreamCall(call, responder);
          this.streams.push(seen);
          this.onOpen(seen);
          return {
            message: (request: RangeRequest) => void seen.requests.push(request),
            halfClose: () => {
              seen.halfClosed = true;
            },
            cancel: () => {
              seen.cancels++;
            },
          };
        },
      },
    ];
    const { path, isUrgent } = rpcs.leaseKeepAlive;
    methods.push({ ...methods[1]!, path, isUrgent: isUrgent === true });
    this.handler = createGrpcHandler(methods, {
      maxRequestBytes: MAX_REQUEST_BYTES,
      onBug: (error) => this.bugs.push(error),
      ...options,
    });
    this.client = new Client({ onStream: this.handler });
  }

  /** Returns a finished call's status as `code message`, from its trailers or its trailers-only response. */
  status(streamId: number): string | undefined {
    const last = this.client.headers(streamId).at(-1);
    const code = last?.get('grpc-status');
    return code && `${code} ${decodeURIComponent(last!.get('grpc-message') ?? '')}`.trim();
  }

  /** Returns the response messages, still encoded. */
  messages(streamId: number): Buffer[] {
    const body = this.client.body(streamId);
    const list: Buffer[] = [];
    for (let at = 0; at < body.length;) {
      const length = body.readUInt32BE(at + 1);
      list.push(body.subarray(at + 5, at + 5 + length));
      at += 5 + length;
    }
    return list;
  }
}

export async function createHarness(options: Partial<GrpcOptions> = {}): Promise<GrpcHarness> {
  const harness = new GrpcHarness(options);
  await harness.client.handshake();
  return harness;
}

export function callHeaders(path: string, extraHeaders: readonly HeaderField[] = []): HeaderField[] {
  return [
    [':method', 'POST'],
    [':scheme', 'http'],
    [':path', path],
    [':authority', 'test'],
    ['content-type', 'application/grpc'],
    ['te', 'trailers'],
    ...extraHeaders,
  ];
}

export const buildCallStart = (streamId: number, path: string, extraHeaders: readonly HeaderField[] = []): Buffer =>
  open(streamId, callHeaders(path, extraHeaders));

/** Adds the gRPC length prefix to a message. */
export function addLengthPrefix(body: Uint8Array, flag = 0): Buffer {
  const prefix = Buffer.alloc(5);
  prefix[0] = flag;
  prefix.writeUInt32BE(body.length, 1);
  return Buffer.concat([prefix, body]);
}

export const putRequest = (key: string, value: Uint8Array = Buffer.from('v')): Buffer =>
  Buffer.from(encode(PutRequest, { key, value }));
export const rangeRequest = (key: string): Buffer => Buffer.from(encode(RangeRequest, { key }));

/** Builds the frames for a complete unary call. */
export const put = (streamId: number, key = 'k', extraHeaders: readonly HeaderField[] = []): Buffer =>
  Buffer.concat([buildCallStart(streamId, PUT, extraHeaders), data(streamId, addLengthPrefix(putRequest(key)), true)]);

export const putResponse = (revision: number): object => ({ header: { revision } });

export function decodeRevision(bytes: Uint8Array): number {
  return decode(PutResponse, bytes).header!.revision;
}
