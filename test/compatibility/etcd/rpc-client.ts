/**
 * Calls any RPC on one server, over gRPC or the JSON gateway. Returns responses as JSON so that they can be compared
 * across protocols and servers.
 */
import * as grpc from '@grpc/grpc-js';
import { createDefaultMessage, decode, encode } from '../../../core/wire/binary.ts';
import { toJson } from '../../../core/wire/json.ts';
import type { Method } from '../../../lib/grpc/call/service.ts';

export type Protocol = 'gRPC' | 'JSON';
export type Json = Record<string, unknown>;
/** Response messages, an error, or messages followed by an error. */
export interface CallResult {
  messages: Json[];
  refusal?: { code: number; text: string; httpStatus?: number };
}

const RESPONSE_TIMEOUT_MS = 30_000;

/** Whether the JSON gateway has a path for the RPC. */
export function hasJsonPath(method: Method): boolean {
  return method.http.length > 0;
}

export class RpcClient {
  token = '';
  readonly #endpoint: string;
  readonly #client: grpc.Client;

  constructor(endpoint: string) {
    this.#endpoint = endpoint;
    this.#client = new grpc.Client(endpoint, grpc.credentials.createInsecure(), {
      'grpc.use_local_subchannel_pool': 1,
      'grpc.enable_retries': 0,
    });
  }

  close(): void {
    this.#client.close();
  }

  /** Sends `requests` (more than one only for streaming RPCs) and waits for `count` messages or an error. */
  call(protocol: Protocol, method: Method, requests: readonly object[], count: number): Promise<CallResult> {
    const full = requests.map((request) => ({ ...createDefaultMessage(method.request), ...request }));
    return protocol === 'gRPC' ? this.#callGrpc(method, full, count) : this.#callJson(method, full, count);
  }

  #callGrpc(method: Method, requests: readonly object[], count: number): Promise<CallResult> {
    const identity = (bytes: Buffer) => bytes;
    const metadata = new grpc.Metadata();
    if (this.token !== '') metadata.set('token', this.token);
    const options = { deadline: Date.now() + RESPONSE_TIMEOUT_MS };
    const call = this.#client.makeBidiStreamRequest(method.path, identity, identity, metadata, options);
    const messages: Json[] = [];
    return new Promise((resolve) => {
      call.on('data', (bytes: Buffer) => {
        messages.push(JSON.parse(toJson(method.response, decode(method.response, bytes))) as Json);
        if (messages.length < count) return;
        resolve({ messages });
        if (method.kind === 'stream') call.cancel();
      });
      call.on('error', (error: grpc.ServiceError) =>
        resolve({ messages, refusal: { code: error.code, text: error.details } }),
      );
      call.on('end', () => resolve({ messages }));
      for (const request of requests) call.write(Buffer.from(encode(method.request, request)));
      if (method.kind === 'unary' || method.streaming === 'responses') call.end();
    });
  }

  async #callJson(method: Method, requests: readonly object[], count: number): Promise<CallResult> {
    const controller = new AbortController();
    const timer = setTimeout(() => controller.abort(), RESPONSE_TIMEOUT_MS);
    const response = await fetch(`http://${this.#endpoint}${method.http[0]}`, {
      method: 'POST',
      body: requests.map((request) => toJson(method.request, request)).join('\n'),
      headers: this.token === '' ? {} : { Authorization: this.token },
      signal: controller.signal,
    });
    const messages: Json[] = [];
    const toErrorResult = (payload: Json): CallResult => {
      const body = (payload.error instanceof Object ? payload.error : payload) as Json;
      const code = (body.code ?? body.grpc_code) as number;
      return { messages, refusal: { code, text: body.message as string, httpStatus: response.status } };
    };
    try {
      if (method.kind === 'unary') {
        const text = await response.text();
        // etcd 3.4 returns plain text for an unknown path.
        if (!text.startsWith('{')) {
          return { messages, refusal: { code: -1, text: text.trim(), httpStatus: response.status } };
        }
        const payload = JSON.parse(text) as Json;
        return response.ok ? { messages: [payload] } : toErrorResult(payload);
      }
      let rest = '';
      for await (const chunk of response.body!) {
        const lines = (rest + Buffer.from(chunk).toString('utf8')).split('\n');
        rest = lines.pop()!;
        for (const line of lines) {
          const { result, error } = JSON.parse(line) as { result?: Json; error?: Json };
          if (error !== undefined) return toErrorResult({ error });
          if (messages.push(result!) === count) return { messages };
        }
      }
      return rest === '' ? { messages } : toErrorResult(JSON.parse(rest) as Json);
    } finally {
      clearTimeout(timer);
      controller.abort();
    }
  }
}
