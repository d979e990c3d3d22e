/** The store's end of a simulated connection. Dispatches requests to the real RPC handlers. */
import { RosterError } from '../../../../core/errors.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { decode, encode } from '../../../../core/wire/binary.ts';
import type { CallContext, Method, StreamHandler } from '../../../../lib/grpc/call/service.ts';
import { addPrefix, PREFIX_BYTES } from '../../../../lib/grpc/framing/prefix.ts';
import type { Frame, Headers } from '../platform/http2-session.ts';
import type { Peer, Pipe } from '../platform/network.ts';
import type { Process } from '../platform/scheduler.ts';
import { LaggingWatches, type WatchLag } from './watch-lag.ts';

export interface ConnectionHooks {
  onRequest(): void;
  /** The key prefix whose watch events are delayed, and by how much. */
  readonly lag: WatchLag | undefined;
}

export class RpcConnection implements Peer {
  readonly process: Process;
  readonly #methods: readonly Method[];
  readonly #outputPipe: Pipe;
  readonly #hooks: ConnectionHooks;
  readonly #calls = new Map<number, StreamHandler<Uint8Array>>();

  constructor(process: Process, methods: readonly Method[], out: Pipe, hooks: ConnectionHooks) {
    this.#hooks = hooks;
    this.process = process;
    this.#methods = methods;
    this.#outputPipe = out;
    process.exitCallbacks.add(() => out.close());
  }

  receive(frame: Frame): void {
    if (!('id' in frame)) {
      this.#send(frame);
      return;
    }
    const call = this.#calls.get(frame.id);
    if (frame.type === 'data') this.#hooks.onRequest();
    if (frame.type === 'headers') this.#open(frame.id, frame.headers);
    else if (frame.type === 'data') call?.message(frame.bytes.subarray(PREFIX_BYTES));
    else if (frame.type === 'end') call?.halfClose();
    else call?.cancel();
  }

  onPeerClosed(): void {
    for (const call of this.#calls.values()) call.cancel();
    this.#outputPipe.close();
  }

  #send(frame: Frame): void {
    this.#outputPipe.send(frame);
  }

  #open(id: number, headers: Headers): void {
    const method = this.#methods.find(({ path }) => path === headers[':path'])!;
    const onCancel: (() => void)[] = [];
    const context: CallContext & { cancelled: boolean } = {
      metadata: (name) => headers[name],
      remote: 'simulated',
      cancelled: false,
      onCancel: (listener) => (context.cancelled ? listener() : void onCancel.push(listener)),
    };
    let hasResponded = false;
    let isEnded = false;
    const watches = method.path === rpcs.watch.path ? new LaggingWatches() : undefined;
    const send = (response: object): boolean => {
      if (isEnded) return true;
      if (!hasResponded) this.#send({ type: 'headers', id, headers: RESPONSE_HEADERS });
      hasResponded = true;
      const bytes = encode(method.response, response);
      const deliver = () => this.#send({ type: 'data', id, bytes: addPrefix(bytes) });
      if (watches === undefined) deliver();
      else watches.send(bytes, this.#hooks.lag, deliver);
      return true;
    };
    const end = (error?: RosterError): void => {
      if (isEnded) return;
      isEnded = true;
      this.#calls.delete(id);
      const status = { 'grpc-status': String(error?.status ?? 0), 'grpc-message': error?.message ?? '' };
      this.#send({ type: 'trailers', id, headers: status });
    };
    const respond = (result: object): void => {
      if (result instanceof RosterError) {
        end(result);
        return;
      }
      send(result);
      end();
    };
    const handler: Partial<StreamHandler<object>> =
      method.kind === 'stream'
        ? method.open(context, { send, end, onDrain: undefined })
        : { message: (request) => method.handle(context, request, respond) };
    if (isEnded) return;
    this.#calls.set(id, {
      message: (bytes) => handler.message?.(decode(method.request, bytes)),
      halfClose: () => handler.halfClose?.(),
      cancel: () => {
        isEnded = context.cancelled = true;
        this.#calls.delete(id);
        handler.cancel?.();
        for (const listener of onCancel) listener();
      },
    });
  }
}

const RESPONSE_HEADERS = { ':status': '200', 'content-type': 'application/grpc' };
