/** A client for one of the two servers under comparison. Sends raw gRPC or JSON calls and records stream responses. */
import * as grpc from '@grpc/grpc-js';
import type { ClientRpc } from '../../../core/rpc/rpc.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { createDefaultMessage, decode, encode } from '../../../core/wire/binary.ts';
import { fromJson, toJson } from '../../../core/wire/json.ts';
import type * as m from '../../../core/wire/messages.ts';
import { WatchCreateRequest, WatchRequest, WatchResponse } from '../../../core/wire/messages.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import { JSON_PATHS } from './auth-methods.ts';

/** Long enough for a busy machine. After this, the server is considered unresponsive. */
export const RESPONSE_TIMEOUT_MS = 20_000;

export interface RpcError {
  code: number;
  text: string;
  /** Only set by the JSON gateway. */
  httpStatus?: number;
}
/** A response message or an error. */
export type RpcResult<Res extends object = object> = { message: Res } | { refusal: RpcError };

/** A running server, as started by etcd.ts or roster.ts in the support directory. */
export interface Server {
  readonly endpoint: string;
  stop(): Promise<void>;
}

export type Transport = 'grpc' | 'json';

const identity = (bytes: Buffer): Buffer => bytes;

export class ServerClient {
  readonly name: string;
  readonly server: Server;
  /** Lease IDs on this server, keyed by slot. */
  readonly leaseIds = new Map<number, bigint>();
  /** Placeholder names for server-assigned lease IDs. */
  readonly leaseNames = new Map<bigint, string>();
  readonly #client: grpc.Client;
  #keepAlive: LeaseStream | undefined;

  constructor(name: string, server: Server) {
    this.name = name;
    this.server = server;
    this.#client = new grpc.Client(server.endpoint, grpc.credentials.createInsecure(), {
      'grpc.max_receive_message_length': -1,
      'grpc.max_send_message_length': -1,
      'grpc.enable_retries': 0,
      // Give each client its own connection.
      'grpc.use_local_subchannel_pool': 1,
    });
  }

  /** Makes one call. Rejects only if the server does not respond or the response does not match its type. */
  call<Req extends object, Res extends object>(
    transport: Transport,
    method: ClientRpc<Req, Res>,
    request: Partial<Req>,
    token?: string,
  ): Promise<RpcResult<Res>> {
    return transport === 'grpc' ? this.#callGrpc(method, request, token) : this.#callJson(method, request, token);
  }

  watch(token?: string): WatchRecorder {
    return new WatchRecorder(this.name, this.#openDuplex(rpcs.watch, token));
  }

  /** Renews a lease on the long-lived stream. */
  keepAlive(request: Partial<m.LeaseKeepAliveRequest>): Promise<m.LeaseKeepAliveResponse> {
    this.#keepAlive ??= new LeaseStream(this.name, this.#openDuplex(rpcs.leaseKeepAlive));
    return this.#keepAlive.renew(request);
  }

  /** Renews a lease on a dedicated stream. */
  keepAliveOnce(
    request: Partial<m.LeaseKeepAliveRequest>,
    token?: string,
  ): Promise<RpcResult<m.LeaseKeepAliveResponse>> {
    const stream = this.#openDuplex(rpcs.leaseKeepAlive, token);
    return new Promise((resolve, reject) => {
      const timeoutError = new Error(`${this.name} did not answer a keep-alive`);
      const timer = setTimeout(() => reject(timeoutError), RESPONSE_TIMEOUT_MS);
      stream.once('data', (message: m.LeaseKeepAliveResponse) => resolve({ message }));
      stream.on('error', (error: grpc.ServiceError) => {
        resolve({ refusal: { code: error.code, text: error.details } });
      });
      stream.on('data', () => clearTimeout(timer)).on('error', () => clearTimeout(timer));
      stream.write(request as m.LeaseKeepAliveRequest);
    }).finally(() => stream.cancel()) as Promise<RpcResult<m.LeaseKeepAliveResponse>>;
  }

  /** Whether the lease has not expired yet. */
  async hasLease(id: bigint, token?: string): Promise<boolean> {
    const result = await this.call('grpc', rpcs.leaseTimeToLive, { ID: id }, token);
    if ('refusal' in result) throw new Error(`${this.name} refuses LeaseTimeToLive: ${result.refusal.text}`);
    return result.message.grantedTTL > 0;
  }

  /** Posts an arbitrary body. */
  async post(
    path: string,
    body: string,
    token?: string,
  ): Promise<{ status: number; contentType: string | null; body: string }> {
    const response = await fetch(`http://${this.server.endpoint}${path}`, {
      method: 'POST',
      body,
      headers: token === undefined ? {} : { authorization: token },
      signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
    });
    return {
      status: response.status,
      contentType: response.headers.get('content-type'),
      body: await response.text(),
    };
  }

  /** Collects watch responses from the JSON gateway, up to the event at revision `last`. */
  async jsonWatch(request: Partial<m.WatchCreateRequest>, last: number): Promise<m.WatchResponse[]> {
    const responses: m.WatchResponse[] = [];
    const controller = new AbortController();
    const timer = setTimeout(() => controller.abort(), RESPONSE_TIMEOUT_MS);
    const response = await fetch(`http://${this.server.endpoint}/v3/watch`, {
      method: 'POST',
      body: toJson(WatchRequest, { create_request: { ...createDefaultMessage(WatchCreateRequest), ...request } }),
      signal: controller.signal,
    });
    let rest = '';
    for await (const chunk of response.body!) {
      const lines = (rest + Buffer.from(chunk).toString('utf8')).split('\n');
      rest = lines.pop()!;
      const results = lines.map((line) => (JSON.parse(line) as { result: object }).result);
      responses.push(...results.map((result) => fromJson(WatchResponse, JSON.stringify(result))));
      if (responses.at(-1)?.events.at(-1)?.kv?.mod_revision === last) break;
    }
    clearTimeout(timer);
    controller.abort();
    return responses;
  }

  async close(): Promise<void> {
    this.#client.close();
    await this.server.stop();
  }

  #callGrpc<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    request: Partial<Req>,
    token?: string,
  ): Promise<RpcResult<Res>> {
    const body = Buffer.from(encode(method.request, request));
    return new Promise((resolve, reject) => {
      const options = { deadline: Date.now() + RESPONSE_TIMEOUT_MS };
      this.#client.makeUnaryRequest(
        method.path,
        identity,
        identity,
        body,
        toMetadata(token),
        options,
        (error, bytes) => {
          if (error === null) resolve({ message: decodeStrict(this.name, method.response, bytes!) });
          else if (isFatal(error.code))
            reject(new Error(`${this.name} did not answer ${method.path}: ${error.message}`));
          else resolve({ refusal: { code: error.code, text: error.details } });
        },
      );
    });
  }

  async #callJson<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    request: Partial<Req>,
    token?: string,
  ): Promise<RpcResult<Res>> {
    const path = JSON_PATHS.get(method.path)!;
    const { status, contentType, body } = await this.post(path, toJson(method.request, request), token);
    if (contentType !== 'application/json') throw new Error(`${this.name} answered ${path} with ${contentType}`);
    if (status !== 200) return { refusal: parseGatewayError(this.name, status, body) };
    const message = fromJson(method.response, body);
    // The decoded message must round-trip, or comparing messages would miss differences.
    if (toCanonicalJson(JSON.parse(body)) !== toCanonicalJson(JSON.parse(toJson(method.response, message)))) {
      throw new Error(`${this.name} sent more than a ${method.response.name}: ${body}`);
    }
    return { message };
  }

  #openDuplex<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    token?: string,
  ): grpc.ClientDuplexStream<Req, Res> {
    return this.#client.makeBidiStreamRequest(
      method.path,
      (request: Req) => Buffer.from(encode(method.request, request)),
      (bytes: Buffer) => decodeStrict(this.name, method.response, bytes),
      toMetadata(token),
    );
  }
}

function toMetadata(token: string | undefined): grpc.Metadata {
  const metadata = new grpc.Metadata();
  if (token !== undefined) metadata.set('token', token);
  return metadata;
}

function isFatal(code: grpc.status): boolean {
  return code === grpc.status.UNAVAILABLE || code === grpc.status.DEADLINE_EXCEEDED;
}

/** Decodes a message. Throws if decoding loses data, because comparing messages would miss that difference. */
function decodeStrict<T extends object>(side: string, type: MessageType<T>, bytes: Buffer): T {
  const message = decode(type, bytes);
  if (!bytes.equals(encode(type, message))) {
    throw new Error(`${side} sent a ${type.name} that is not encoded as expected: ${bytes.toString('hex')}`);
  }
  return message;
}

/** Serializes to JSON with the keys of every object sorted. */
function toCanonicalJson(value: unknown): string {
  return JSON.stringify(value, (_name, inner: unknown) =>
    typeof inner === 'object' && inner !== null && !Array.isArray(inner)
      ? Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)))
      : inner,
  );
}

/** Parses an error from either gateway. etcd 3.4 sends the message twice, as `error` and as `message`. */
function parseGatewayError(side: string, httpStatus: number, body: string): RpcError {
  const { code, message, ...rest } = JSON.parse(body) as { code: number; message: string; error?: string };
  const extra = Object.keys(rest).filter((name) => name !== 'error');
  if (extra.length > 0 || (rest.error !== undefined && rest.error !== message)) {
    throw new Error(`${side} sent an unexpected error body: ${body}`);
  }
  return { code, text: message, httpStatus };
}

/** Sends keep-alives one at a time. */
class LeaseStream {
  readonly #serverName: string;
  readonly #stream: grpc.ClientDuplexStream<m.LeaseKeepAliveRequest, m.LeaseKeepAliveResponse>;
  #pendingResolve: ((response: m.LeaseKeepAliveResponse) => void) | undefined;

  constructor(side: string, stream: grpc.ClientDuplexStream<m.LeaseKeepAliveRequest, m.LeaseKeepAliveResponse>) {
    this.#serverName = side;
    this.#stream = stream;
    stream.on('data', (response: m.LeaseKeepAliveResponse) => this.#pendingResolve?.(response));
    stream.on('error', () => {});
  }

  renew(request: Partial<m.LeaseKeepAliveRequest>): Promise<m.LeaseKeepAliveResponse> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(
        () => reject(new Error(`${this.#serverName} did not answer a keep-alive`)),
        RESPONSE_TIMEOUT_MS,
      );
      this.#pendingResolve = (response) => {
        clearTimeout(timer);
        resolve(response);
      };
      this.#stream.write(request as m.LeaseKeepAliveRequest);
    });
  }
}

/** Records the responses of one watch stream, and waits for conditions on them. */
export class WatchRecorder {
  readonly serverName: string;
  readonly responses: m.WatchResponse[] = [];
  /** The revision of each watch's last event since it was created. */
  readonly lastEventRevisions = new Map<bigint, number>();
  /** Number of responses to create requests. */
  created = 0;
  /** Number of responses to progress requests. */
  progress = 0;
  /** Number of watches canceled after they were created. */
  ended = 0;
  failure: Error | undefined;
  readonly #stream: grpc.ClientDuplexStream<m.WatchRequest, m.WatchResponse>;
  #check: (() => void) | undefined;

  constructor(side: string, stream: grpc.ClientDuplexStream<m.WatchRequest, m.WatchResponse>) {
    this.serverName = side;
    this.#stream = stream;
    stream.on('data', (response: m.WatchResponse) => this.#record(response));
    stream.on('error', (error: Error) => {
      this.failure = error;
      this.#check?.();
    });
  }

  send(request: m.WatchRequest): void {
    this.#stream.write(request);
  }

  halfClose(): void {
    this.#stream.end();
  }

  close(): void {
    this.#stream.removeAllListeners('error').on('error', () => {});
    this.#stream.cancel();
  }

  /** Resolves to true once `condition` holds, or to false after `timeoutMs`. */
  waitUntil(condition: () => boolean, timeoutMs = RESPONSE_TIMEOUT_MS): Promise<boolean> {
    if (condition()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const settle = (result: boolean) => {
        clearTimeout(timer);
        this.#check = undefined;
        resolve(result);
      };
      const timer = setTimeout(() => settle(false), timeoutMs);
      this.#check = () => {
        if (condition()) settle(true);
        else if (this.failure !== undefined) settle(false);
      };
    });
  }

  #record(response: m.WatchResponse): void {
    this.responses.push(response);
    const { watch_id: id, created, canceled, events } = response;
    if (created) {
      this.created++;
      this.lastEventRevisions.delete(id);
    }
    if (canceled && !created) this.ended++;
    if (!created && !canceled && events.length === 0) this.progress++;
    if (events.length > 0 && !response.fragment) this.lastEventRevisions.set(id, events.at(-1)!.kv!.mod_revision);
    this.#check?.();
  }
}
