/**
 * A single member built from real components, except for disk and network, with methods that call its RPCs like a
 * transport would.
 */

import { createStateMachine } from '../../../../core/apply/create.ts';
import { RosterError } from '../../../../core/errors.ts';
import { createNodeConfig } from '../../../../core/node/deps.ts';
import { Node } from '../../../../core/node/node.ts';
import type { PeerMessage } from '../../../../core/node/peer-message.ts';
import { ConfState, type Message, newMessage, RaftMessageType } from '../../../../core/raft/messages.ts';
import { crc32 } from '../../../../core/util/crc32.ts';
import { Prng } from '../../../../core/util/prng.ts';
import { createDefaultMessage, decode, encode } from '../../../../core/wire/binary.ts';
import type * as m from '../../../../core/wire/messages.ts';
import type { MessageType as WireType } from '../../../../core/wire/schema.ts';
import { RequestQueue } from '../../../../lib/grpc/call/request-queue.ts';
import type { CallContext, Method, Responder, StreamHandler } from '../../../../lib/grpc/call/service.ts';
import { createRpcContext, type RpcContext } from '../../../../server/api/rpc/context.ts';
import { createAllMethods } from '../../../../server/api/rpc/methods.ts';
import type { ReadBudget } from '../../../../server/api/rpc/read-budget.ts';
import { MemoryBackend } from '../../../../server/storage/memory/memory-backend.ts';

export interface RpcHarnessOptions {
  id?: bigint;
  voters?: bigint[];
  learners?: bigint[];
  reads?: ReadBudget;
}

export class RpcHarness {
  readonly node: Node;
  readonly context: RpcContext;
  readonly sent: PeerMessage[] = [];
  nowMs = 1_000_000;
  /** Simulated time spent processing requests. Reads are queued only if a test advances it. */
  busyMs = 0;
  readonly #methods: Map<string, Method>;
  readonly #tasks: (() => void)[] = [];

  constructor({ id = 1n, voters = [id], learners = [], reads }: RpcHarnessOptions = {}) {
    const defer = (task: () => void) => void this.#tasks.push(task);
    const clock = { nowMs: () => this.nowMs };
    const machine = createStateMachine({ backend: new MemoryBackend(defer), clock });
    const members = [...voters, ...learners].map((ID) => createMember(ID, learners.includes(ID)));
    machine.bootstrap(members, { ...createDefaultMessage(ConfState), voters, learners });
    const deps = {
      wal: {
        isOutOfSpace: false,
        append: (_entries: unknown, _hardState: unknown, done: () => void) => defer(() => done()),
        reset: (_index: unknown, _term: unknown, _hardState: unknown, done: () => void) => defer(() => done()),
        release: () => {},
        close: (done: () => void) => defer(() => done()),
      },
      machine,
      transport: { send: (messages: readonly PeerMessage[]) => void this.sent.push(...messages) },
      schedule: defer,
      scheduleIdle: defer,
      crc32,
      clock,
      prng: new Prng(1),
      onFatal: (error: RosterError) => {
        throw error;
      },
    };
    const start = { hardState: undefined, prevIndex: 0, prevTerm: 0, entries: [] };
    this.node = new Node(createNodeConfig(id), deps, start);
    machine.onWork = () => this.node.requestWork();
    const limits = { maxTxnOps: 128, maxRequestBytes: 1_000_000 };
    const identity = { clusterId: 77n, memberId: id };
    this.context = createRpcContext({
      identity,
      node: this.node,
      machine,
      limits,
      confirmedReads: new RequestQueue(() => this.busyMs),
      ...(reads === undefined ? {} : { reads }),
    });
    this.#methods = new Map(createAllMethods(this.context).map((method) => [method.path, method]));
    this.node.start();
    this.settle();
  }

  settle(): void {
    for (let task = this.#tasks.shift(); task !== undefined; task = this.#tasks.shift()) task();
  }

  tick(count = 1): void {
    for (let i = 0; i < count; i++) {
      this.nowMs += 100;
      this.node.tick();
      this.settle();
    }
  }

  /** Delivers a heartbeat with `from` as the leader. */
  deliverHeartbeat(from: bigint, term = 1): void {
    const raft: Message = { ...newMessage(RaftMessageType.values.HEARTBEAT, this.node.id, term), from };
    this.node.step({ from, to: this.node.id, raft, snapshot: 0n });
    this.settle();
  }

  get paths(): { path: string; kind: Method['kind'] }[] {
    return [...this.#methods.values()].map(({ path, kind }) => ({ path, kind }));
  }

  /** All RPC methods, as the transports receive them. */
  get methods(): Method[] {
    return [...this.#methods.values()];
  }

  /**
   * Makes a unary call and runs all resulting tasks. Returns the response, or `undefined` if the call is still pending.
   */
  call(path: string, request: object = {}, metadata: Record<string, string> = {}): object | undefined {
    const method = this.#findMethod(path);
    if (method.kind !== 'unary') throw new Error(`${path} is a stream`);
    let result: object | undefined;
    const full = { ...createDefaultMessage(method.request), ...request };
    method.handle(createCallContext(metadata), full, (response: object) => {
      if (result !== undefined) throw new Error('answered twice');
      result = response;
    });
    this.settle();
    return result;
  }

  /** Makes a call that must succeed and returns its response. */
  ok<T>(path: string, request: object = {}): T {
    const result = this.call(path, request);
    if (result === undefined || result instanceof RosterError) throw result ?? new Error('no answer');
    return result as T;
  }

  /** Makes a call and returns its error code, 'ok' or 'waits'. */
  code(path: string, request: object = {}, metadata: Record<string, string> = {}): string {
    const result = this.call(path, request, metadata);
    if (result === undefined) return 'waits';
    return result instanceof RosterError ? result.code : 'ok';
  }

  /** Starts a unary call that may block and can be canceled. See {@link PendingCall}. */
  begin(
    path: string,
    request: object = {},
    metadata: Record<string, string> = {},
    pending: PendingCall = new PendingCall(metadata),
  ): PendingCall {
    const method = this.#findMethod(path);
    if (method.kind !== 'unary') throw new Error(`${path} is a stream`);
    method.handle(pending, { ...createDefaultMessage(method.request), ...request }, (response: object) =>
      pending.recordResult(response),
    );
    return pending;
  }

  /** Runs all pending tasks, including promises. */
  async settleAsync(): Promise<void> {
    for (let i = 0; i < 30; i++) {
      this.settle();
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /** Opens a stream. If `onlyEncodes` is set, the transport encodes each response immediately. */
  open(path: string, metadata: Record<string, string> = {}, encodesImmediately = false): Stream {
    const method = this.#findMethod(path);
    if (method.kind !== 'stream') throw new Error(`${path} is no stream`);
    const stream = new Stream(encodesImmediately ? method.response : undefined);
    stream.handler = method.open({ ...createCallContext(metadata), onlyEncodes: encodesImmediately }, stream);
    this.settle();
    return stream;
  }

  #findMethod(path: string): Method {
    const method = this.#methods.get(path);
    if (method === undefined) throw new Error(`no method ${path}`);
    return method;
  }
}

/** A unary call in progress. */
export class PendingCall implements CallContext {
  readonly remote = '';
  cancelled = false;
  result: object | undefined;
  readonly #metadata: Record<string, string>;
  readonly #listeners: (() => void)[] = [];

  constructor(metadata: Record<string, string>) {
    this.#metadata = metadata;
  }

  /** 'ok', the error message or 'waits'. */
  get outcome(): string {
    if (this.result === undefined) return 'waits';
    return this.result instanceof RosterError ? this.result.message : 'ok';
  }

  metadata(name: string): string | undefined {
    return this.#metadata[name];
  }

  onCancel(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Simulates cancellation by the client. */
  cancel(): void {
    this.cancelled = true;
    for (const listener of this.#listeners.splice(0)) listener();
  }

  recordResult(result: object): void {
    if (this.result !== undefined) throw new Error('answered twice');
    this.result = result;
  }
}

/** The transport side of a streaming call. */
export class Stream implements Responder<object> {
  handler!: StreamHandler<object>;
  onDrain: (() => void) | undefined;
  readonly sent: object[] = [];
  /** 'ok' or the error code; `undefined` while the stream is open. */
  ended: string | undefined;
  readonly #type: WireType<object> | undefined;

  /** If `type` is given, each response is encoded immediately, because its memory may be reused. */
  constructor(type?: WireType<object>) {
    this.#type = type;
  }

  send(response: object): boolean {
    const type = this.#type;
    this.sent.push(type === undefined ? response : decode(type, encode(type, response)));
    return true;
  }

  end(error?: RosterError): void {
    if (this.ended !== undefined) throw new Error('ended twice');
    this.ended = error?.code ?? 'ok';
  }
}

function createCallContext(metadata: Record<string, string>): CallContext {
  return { metadata: (name) => metadata[name], remote: '', cancelled: false, onCancel: () => {} };
}

function createMember(ID: bigint, isLearner: boolean): m.Member {
  return { ID, name: `m${ID}`, peerURLs: [`http://m${ID}:2380`], clientURLs: [`http://m${ID}:2379`], isLearner };
}
