/**
 * Coordinates a running member's shutdown. Notifies the owner when the member has to stop on its own: after a fatal
 * error, after its removal from the cluster, or when its data belongs to another cluster. Only the first reason is
 * reported.
 */
import { setMaxListeners } from 'node:events';
import type { RosterError } from '../../../core/errors.ts';
import type { Inconsistency } from '../../../core/raft/inconsistency.ts';
import type { Member } from '../../../core/wire/messages.ts';
import type { Logger } from '../../config/log.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { contradictionError, foreignDataDirError } from '../../member/start/rejoin.ts';
import type { Storage } from '../../member/start/storage.ts';

export type ShutdownReason = RosterError | 'removed';

export class Shutdown {
  /** Resolves when the member has to stop on its own. */
  readonly reason: Promise<ShutdownReason>;
  readonly #flags: ServeFlags;
  readonly #storage: Pick<Storage, 'machine' | 'identity'>;
  readonly #log: Logger;
  readonly #controller = new AbortController();
  #resolveReason!: (reason: ShutdownReason) => void;
  #failure: RosterError | undefined;

  constructor(flags: ServeFlags, storage: Pick<Storage, 'machine' | 'identity'>, log: Logger) {
    // Every component of the member listens, so exceeding Node's default of 10 listeners is not a leak.
    setMaxListeners(0, this.#controller.signal);
    this.#flags = flags;
    this.#storage = storage;
    this.#log = log;
    this.reason = new Promise((resolve) => {
      this.#resolveReason = resolve;
    });
  }

  /** Aborted when the member stops or must stop. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** The fatal error, if there was one. */
  get failure(): RosterError | undefined {
    return this.#failure;
  }

  /** Called when the node cannot continue. See the node's `onFatal` callback. */
  fail(error: RosterError, contradiction?: Inconsistency): void {
    const { 'data-dir': directory } = this.#flags;
    // Marks the directory as unusable if necessary, even during shutdown.
    this.#fail(contradiction === undefined ? error : contradictionError(error, contradiction, this.#self, directory));
  }

  /** Called when the other members report that this member's data does not belong to their cluster. */
  onForeignData(): void {
    this.#fail(foreignDataDirError(this.#self, this.#flags['data-dir']));
  }

  onRemoved(): void {
    if (this.signal.aborted) return;
    this.#log.warn(
      { 'member-id': this.#storage.identity.memberId.toString(16), 'data-dir': this.#flags['data-dir'] },
      'this member has been removed from the cluster and is shutting down. Its data directory can no longer be used and must be deleted',
    );
    this.#finish('removed');
  }

  /** Called when the owner stops the member. */
  stop(): void {
    this.#controller.abort();
  }

  #fail(error: RosterError): void {
    if (this.signal.aborted) return;
    this.#log.fatal({ error }, 'unrecoverable error; shutting down');
    this.#failure = error;
    this.#finish(error);
  }

  #finish(reason: ShutdownReason): void {
    this.#resolveReason(reason);
    this.#controller.abort();
  }

  /** This member's membership entry. */
  get #self(): Member {
    const { memberId: ID } = this.#storage.identity;
    const { name, 'initial-advertise-peer-urls': peerURLs } = this.#flags;
    const known = this.#storage.machine.membership.member(ID);
    return known ?? { ID, name, peerURLs: [...peerURLs], clientURLs: [], isLearner: false };
  }
}
