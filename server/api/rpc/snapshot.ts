/**
 * etcdserverpb.Maintenance/Snapshot: streams this member's state as a snapshot file, subject to client flow control.
 * The snapshot includes everything applied before the call. Limits the number of concurrent snapshots and how long a
 * client can stall one.
 */

import { GrpcStatus, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type * as m from '../../../core/wire/messages.ts';
import {
  type CallContext,
  type Responder,
  type StreamHandler,
  type StreamMethod,
  stream,
} from '../../../lib/grpc/call/service.ts';
import { ROSTER_VERSION, STORAGE_VERSION } from '../../config/version.ts';
import { SnapshotStreamer } from '../../storage/snapshot/streamer.ts';
import type { RpcContext } from './context.ts';

/** Maximum number of concurrent snapshots. Each one prevents reuse of the pages it reads. */
export const SNAPSHOTS_OPEN_MAX = 16;
/** Number of blobs sent per event loop turn. */
const BLOBS_PER_TURN = 3;
/**
 * A snapshot is aborted if its client reads nothing for this long, because the database grows while a snapshot is open.
 */
export const SNAPSHOT_STALL_MS = 5 * 60_000;

export function createSnapshotMethod(context: RpcContext): StreamMethod<m.SnapshotRequest, m.SnapshotResponse> {
  const open = new Set<SnapshotCall>();
  return stream(rpcs.snapshot, (call, responder) => new SnapshotCall(context, call, responder, open));
}

class SnapshotCall implements StreamHandler<m.SnapshotRequest> {
  readonly #context: RpcContext;
  readonly #call: CallContext;
  readonly #responder: Responder<m.SnapshotResponse>;
  readonly #openCalls: Set<SnapshotCall>;
  #started = false;
  #closed = false;
  #sender: SnapshotStreamer | undefined;
  #stallTimer: NodeJS.Timeout | undefined;

  constructor(
    context: RpcContext,
    call: CallContext,
    responder: Responder<m.SnapshotResponse>,
    open: Set<SnapshotCall>,
  ) {
    this.#context = context;
    this.#call = call;
    this.#responder = responder;
    this.#openCalls = open;
    responder.onDrain = () => this.#onDrain();
  }

  message(): void {
    if (this.#started) return;
    this.#started = true;
    if (this.#openCalls.size >= SNAPSHOTS_OPEN_MAX) {
      this.#end(rosterError('RequestTooManyRequests'));
      return;
    }
    this.#openCalls.add(this);
    // The snapshot reads the last commit, so everything applied has to be committed first.
    this.#context.machine.commit((error) => {
      if (this.#closed) return;
      if (error !== undefined) this.#end(rosterError('Stopped'));
      else this.#runOrFail(() => this.#begin());
    });
  }

  halfClose(): void {}

  cancel(): void {
    this.#finish();
  }

  #begin(): void {
    const { clusterId } = this.#context.identity;
    this.#sender = new SnapshotStreamer(this.#context.machine.read(), clusterId, ROSTER_VERSION);
    this.#measure(this.#sender);
  }

  #measure(sender: SnapshotStreamer): void {
    const measured = sender.measure();
    this.#schedule(() => (measured ? this.#send(sender) : this.#measure(sender)));
  }

  #send(sender: SnapshotStreamer): void {
    for (let sent = 0; sent < BLOBS_PER_TURN; sent++) {
      const blob = sender.next();
      if (blob === undefined) {
        this.#context.snapshots.sentAtMs = Date.now();
        this.#end();
        return;
      }
      const bytes = this.#call.onlyEncodes === true ? blob.bytes : Buffer.from(blob.bytes);
      if (!this.#responder.send({ remaining_bytes: blob.remainingBytes, blob: bytes, version: STORAGE_VERSION })) {
        this.#stallTimer = setTimeout(() => this.#end(snapshotStalledError()), SNAPSHOT_STALL_MS);
        return;
      }
    }
    this.#schedule(() => this.#send(sender));
  }

  #onDrain(): void {
    if (this.#stallTimer === undefined) return;
    clearTimeout(this.#stallTimer);
    this.#stallTimer = undefined;
    this.#schedule(() => this.#send(this.#sender!));
  }

  /**
   * Yields to other requests between slices, but does not pause any longer, because the database grows while a snapshot
   * is open.
   */
  #schedule(run: () => void): void {
    setImmediate(() => {
      if (!this.#closed) this.#runOrFail(run);
    });
  }

  #runOrFail(run: () => void): void {
    try {
      run();
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      this.#end(error);
    }
  }

  #end(error?: RosterError): void {
    if (this.#closed) return;
    this.#finish();
    this.#responder.end(error);
  }

  #finish(): void {
    this.#closed = true;
    clearTimeout(this.#stallTimer);
    this.#openCalls.delete(this);
    this.#sender?.close();
    this.#sender = undefined;
  }
}

function snapshotStalledError(): RosterError {
  const text = `snapshot aborted: the client has not read any data for ${SNAPSHOT_STALL_MS / 1000} seconds`;
  return otherError(GrpcStatus.UNAVAILABLE, text);
}
