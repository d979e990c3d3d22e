/** Calls this server's own RPCs in-process on behalf of a client. Guards still apply. */
import { RosterError } from '../../../core/errors.ts';
import type { Rpc } from '../../../core/rpc/rpc.ts';
import { assert } from '../../../core/util/assert.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import type { CallContext, Method, StreamMethod, UnaryMethod } from './service.ts';

export class LocalRpcClient {
  readonly #methods: ReadonlyMap<string, Method>;

  constructor(methods: readonly Method[]) {
    this.#methods = new Map(methods.map((method) => [method.path, method]));
  }

  /** Resolves to the response, or rejects with the RPC's error. Omitted request fields take their default values. */
  async call<Req extends object, Res extends object>(
    rpc: Rpc<Req, Res>,
    call: CallContext,
    request: Partial<Req> = {},
  ): Promise<Res> {
    const result = await this.tryCall(rpc, call, request);
    if (result instanceof RosterError) throw result;
    return result;
  }

  /** Like {@link call}, but resolves to the error instead of rejecting. */
  tryCall<Req extends object, Res extends object>(
    rpc: Rpc<Req, Res>,
    call: CallContext,
    request: Partial<Req> = {},
  ): Promise<Res | RosterError> {
    const method: UnaryMethod<Req, Res> = this.#findMethod(rpc, 'unary');
    return new Promise((resolve) => method.handle(call, { ...createDefaultMessage(rpc.request), ...request }, resolve));
  }

  stream<Req extends object, Res extends object>(rpc: Rpc<Req, Res>): StreamMethod<Req, Res> {
    return this.#findMethod(rpc, 'stream');
  }

  #findMethod<K extends Method['kind']>({ path }: Rpc, kind: K): Extract<Method, { kind: K }> {
    const method = this.#methods.get(path);
    assert(method?.kind === kind, `${path} is not supported by this server`);
    return method as Extract<Method, { kind: K }>;
  }
}
