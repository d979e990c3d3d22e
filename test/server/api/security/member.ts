/** A complete in-process member with real listeners. Tests can send any request and headers, valid or not. */
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as grpc from '@grpc/grpc-js';
import pino from 'pino';
import { createDefaultMessage, decode, encode } from '../../../../core/wire/binary.ts';
import { fromJson, toJson } from '../../../../core/wire/json.ts';
import type * as m from '../../../../core/wire/messages.ts';
import type { Method } from '../../../../lib/grpc/call/service.ts';
import { readServeFlags } from '../../../../server/config/serve-flags.ts';
import type { ServeOptions } from '../../../../server/programs/serve/running-server.ts';
import { type RunningServer, startServer } from '../../../../server/programs/serve/serve.ts';
import { freePort } from '../../../support/ports.ts';
import { RpcHarness } from '../rpc/harness.ts';

export const METHODS: ReadonlyMap<string, Method> = new Map(
  new RpcHarness().methods.map((method) => [method.path, method]),
);

/** Maps each RPC path to its JSON gateway path. */
export const JSON_PATHS: ReadonlyMap<string, string> = new Map(
  [...METHODS.values()].flatMap(({ path, http }) => (http[0] === undefined ? [] : [[path, http[0]]])),
);

/** The result of a call: a message or an error. */
export type Outcome = { message: object } | { code: number; text: string };
export type Headers = Readonly<Record<string, string>>;

const CALL_TIMEOUT_MS = 20_000;

export class TestMember {
  /** The member's log lines. */
  readonly lines: string[] = [];
  readonly directory: string;
  /** Takes effect at the next start. */
  options: ServeOptions = {};
  readonly #flags: readonly string[];
  #server: RunningServer | undefined;
  #client: grpc.Client | undefined;

  constructor(directory: string, flags: readonly string[]) {
    this.directory = directory;
    this.#flags = flags;
  }

  /** Starts a member with a fresh data directory and the minimum bcrypt cost. */
  static async start(...flags: string[]): Promise<TestMember> {
    const member = new TestMember(await mkdtemp(join(tmpdir(), 'roster-auth-')), flags);
    await member.start();
    return member;
  }

  async start(scheme: 'http' | 'https' = 'http'): Promise<void> {
    const url = `${scheme}://127.0.0.1:${await freePort()}`;
    const args = [
      '--data-dir',
      join(this.directory, 'data'),
      '--listen-client-urls',
      url,
      '--advertise-client-urls',
      url,
    ];
    args.push('--listen-peer-urls', 'http://127.0.0.1:0', '--bcrypt-cost', '4', ...this.#flags);
    const log = pino({ level: 'debug' }, { write: (line: string) => void this.lines.push(line) });
    this.#server = await startServer(readServeFlags(args, {}), log, undefined, this.options);
    this.#client = new grpc.Client(this.endpoint, grpc.credentials.createInsecure(), { 'grpc.enable_retries': 0 });
  }

  get url(): string {
    return this.#server!.clientUrls[0]!;
  }

  get endpoint(): string {
    return new URL(this.url).host;
  }

  /** Stops the server but keeps its data for a restart. */
  async pause(): Promise<void> {
    this.#client?.close();
    await this.#server?.stop();
    this.#server = undefined;
  }

  async stop(): Promise<void> {
    await this.pause();
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Whether the log or a stored file contains `text`. */
  async containsText(text: string): Promise<boolean> {
    if (this.lines.some((line) => line.includes(text))) return true;
    const files = await readdir(this.directory, { recursive: true, withFileTypes: true });
    for (const file of files) {
      if (file.isFile() && (await readFile(join(file.parentPath, file.name))).includes(text)) return true;
    }
    return false;
  }

  callGrpc(path: string, request: object = {}, headers: Headers = {}, client = this.#client!): Promise<Outcome> {
    const method = METHODS.get(path)!;
    const body = Buffer.from(encode(method.request, { ...createDefaultMessage(method.request), ...request }));
    return new Promise((resolve) => {
      const options = { deadline: Date.now() + CALL_TIMEOUT_MS };
      client.makeUnaryRequest(path, identity, identity, body, toMetadata(headers), options, (error, bytes) => {
        if (error === null) resolve({ message: decode(method.response, bytes!) });
        else resolve({ code: error.code, text: error.details });
      });
    });
  }

  /** Sends one message on a new stream and returns the first response or error. */
  callGrpcStream(path: string, request: object, headers: Headers = {}, client = this.#client!): Promise<Outcome> {
    const stream = this.openDuplex(path, headers, client);
    stream.send(request);
    return stream.next().finally(() => stream.cancel());
  }

  openDuplex(path: string, headers: Headers = {}, client = this.#client!): Duplex {
    const call = client.makeBidiStreamRequest(path, identity, identity, toMetadata(headers), {
      deadline: Date.now() + CALL_TIMEOUT_MS,
    });
    return new Duplex(METHODS.get(path)!, call);
  }

  /** Calls an RPC through the JSON gateway. For a stream, returns only the first line. */
  async json(path: string, request: object = {}, headers: Headers = {}): Promise<Outcome> {
    const method = METHODS.get(path)!;
    const controller = new AbortController();
    const timer = setTimeout(() => controller.abort(), CALL_TIMEOUT_MS);
    const response = await fetch(`${this.url}${JSON_PATHS.get(path)!}`, {
      method: 'POST',
      body: toJson(method.request, { ...createDefaultMessage(method.request), ...request }),
      headers: toGatewayHeaders(headers),
      signal: controller.signal,
    });
    let text = '';
    if (method.kind === 'unary') text = await response.text();
    else {
      for await (const chunk of response.body!) {
        text += Buffer.from(chunk).toString('utf8');
        if (text.includes('\n')) break;
      }
      controller.abort();
    }
    clearTimeout(timer);
    const [first] = text.split('\n', 1) as [string];
    const parsed = JSON.parse(first) as { code?: number; message?: string; result?: object; error?: object };
    const failure = (parsed.error ?? parsed) as { code?: number; message?: string };
    if (!response.ok || parsed.error !== undefined) return { code: failure.code!, text: failure.message! };
    return { message: fromJson(method.response, JSON.stringify(method.kind === 'unary' ? parsed : parsed.result!)) };
  }

  /** Makes a call that must succeed and returns its response. */
  async ok<T extends object>(path: string, request: object = {}, headers: Headers = {}): Promise<T> {
    const outcome = await this.callGrpc(path, request, headers);
    if (!('message' in outcome)) throw new Error(`${path}: ${outcome.text}`);
    return outcome.message as T;
  }

  async login(name: string, password: string): Promise<string> {
    const { token } = await this.ok<m.AuthenticateResponse>('/etcdserverpb.Auth/Authenticate', { name, password });
    return token;
  }
}

/** A bidirectional stream that queues the messages it receives. */
export class Duplex {
  readonly #method: Method;
  readonly #call: grpc.ClientDuplexStream<Buffer, Buffer>;
  readonly #receivedOutcomes: Outcome[] = [];
  #waiter: ((outcome: Outcome) => void) | undefined;

  constructor(method: Method, call: grpc.ClientDuplexStream<Buffer, Buffer>) {
    this.#method = method;
    this.#call = call;
    call.on('data', (bytes: Buffer) => this.#receive({ message: decode(method.response, bytes) }));
    call.on('error', (error: grpc.ServiceError) => this.#receive({ code: error.code, text: error.details }));
  }

  send(request: object): void {
    this.#call.write(
      Buffer.from(encode(this.#method.request, { ...createDefaultMessage(this.#method.request), ...request })),
    );
  }

  halfClose(): void {
    this.#call.end();
  }

  next(): Promise<Outcome> {
    const outcome = this.#receivedOutcomes.shift();
    if (outcome !== undefined) return Promise.resolve(outcome);
    return new Promise((resolve) => {
      this.#waiter = resolve;
    });
  }

  async message<T>(): Promise<T> {
    const outcome = await this.next();
    if (!('message' in outcome)) throw new Error(outcome.text);
    return outcome.message as T;
  }

  cancel(): void {
    this.#call.cancel();
  }

  #receive(outcome: Outcome): void {
    const waiting = this.#waiter;
    this.#waiter = undefined;
    if (waiting === undefined) this.#receivedOutcomes.push(outcome);
    else waiting(outcome);
  }
}

/** The gateway forwards `Authorization` as metadata unchanged. Other headers need a prefix. */
function toGatewayHeaders(headers: Headers): Headers {
  const named = Object.entries(headers).map(([name, value]) => [
    name === 'authorization' ? name : `grpc-metadata-${name}`,
    value,
  ]);
  return Object.fromEntries(named) as Headers;
}

function toMetadata(headers: Headers): grpc.Metadata {
  const all = new grpc.Metadata();
  for (const [name, value] of Object.entries(headers)) all.set(name, value);
  return all;
}

const identity = (bytes: Buffer): Buffer => bytes;
