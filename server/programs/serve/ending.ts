/**
 * The end of a running member. Tells its owner when it must stop by itself: after a fatal error, when the cluster has
 * removed it, or when its data belongs to another cluster. Only the first reason counts.
 */
import { setMaxListeners } from 'node:events';
import type { RosterError } from '../../../core/errors.ts';
import type { Contradiction } from '../../../core/raft/contradiction.ts';
import type { Member } from '../../../core/wire/messages.ts';
import type { Logger } from '../../config/log.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { contradictionError, foreignError } from '../../member/start/rejoin.ts';
import type { Storage } from '../../member/start/storage.ts';

export type EndReason = RosterError | 'removed';

export class Ending {
  /** Settles when the member must stop by itself. */
  readonly reason: Promise<EndReason>;
  readonly #flags: ServeFlags;
  readonly #storage: Pick<Storage, 'machine' | 'identity'>;
  readonly #log: Logger;
  readonly #over = new AbortController();
  #settle!: (reason: EndReason) => void;
  #failure: RosterError | undefined;

  constructor(flags: ServeFlags, storage: Pick<Storage, 'machine' | 'identity'>, log: Logger) {
    // Every part of the member listens; more than Node's default of 10 is no leak.
    setMaxListeners(0, this.#over.signal);
    this.#flags = flags;
    this.#storage = storage;
    this.#log = log;
    this.reason = new Promise((resolve) => {
      this.#settle = resolve;
    });
  }

  /** Aborted when the member stops or must stop. */
  get signal(): AbortSignal {
    return this.#over.signal;
  }

  /** The fatal error, if there was one. */
  get failure(): RosterError | undefined {
    return this.#failure;
  }

  /** The node cannot continue. See World.onFatal. */
  fail(error: RosterError, contradiction?: Contradiction): void {
    const { 'data-dir': directory } = this.#flags;
    // Marks a directory that must not be started again, during a stop as well.
    this.#fail(contradiction === undefined ? error : contradictionError(error, contradiction, this.#self, directory));
  }

  /** The other members say that the data of this one does not belong to their cluster. */
  foreign(): void {
    this.#fail(foreignError(this.#self, this.#flags['data-dir']));
  }

  removed(): void {
    if (this.signal.aborted) return;
    this.#log.warn(
      { 'member-id': this.#storage.identity.memberId.toString(16), 'data-dir': this.#flags['data-dir'] },
      'this member has been removed from the cluster and is shutting down. Its data directory can no longer be used and must be deleted',
    );
    this.#finish('removed');
  }

  /** The owner stops the member. */
  stop(): void {
    this.#over.abort();
  }

  #fail(error: RosterError): void {
    if (this.signal.aborted) return;
    this.#log.fatal({ error }, 'unrecoverable error; shutting down');
    this.#failure = error;
    this.#finish(error);
  }

  #finish(reason: EndReason): void {
    this.#settle(reason);
    this.#over.abort();
  }

  /** The entry of this member in the membership. */
  get #self(): Member {
    const { memberId: ID } = this.#storage.identity;
    const { name, 'initial-advertise-peer-urls': peerURLs } = this.#flags;
    const known = this.#storage.machine.membership.member(ID);
    return known ?? { ID, name, peerURLs: [...peerURLs], clientURLs: [], isLearner: false };
  }
}
