/** Watches for another client replacing the change that `--wait` waits for. */
import { fetchAuthors } from '../../../client/history/authors.ts';
import { readStamps } from '../../../client/rollout/stamps.ts';
import { RosterError } from '../../../core/errors.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { formatCanaryKey, formatConfigurationKey } from '../../../model/releases/key-layout.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import { getCanaryRelease, getStableRelease, type ReleaseState } from '../../../model/releases/state.ts';
import {
  type AwaitedChange,
  findOverwrittenKey,
  getNewestRelease,
  type OwnChange,
  pinChange,
} from '../../../model/rollout-status/awaited-change.ts';
import type { StoreEntry } from '../../../model/store.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { openReader } from './releases.ts';

const UNKNOWN_AUTHOR = 'another client';

export class ChangeGuard {
  readonly change: AwaitedChange;
  readonly #context: Context;
  readonly #initial: Configuration;
  /** The prefix's stamp when its keys were last compared. */
  #verifiedStamp: string | undefined;

  constructor(context: Context, initial: Configuration, own: OwnChange) {
    this.#context = context;
    this.#initial = initial;
    this.change = pinChange(initial, own);
  }

  /** Says who has replaced the change, if anyone. Must follow the read of the reports, which refer to the live keys. */
  async findReplacement(state: ReleaseState): Promise<string | undefined> {
    const { client, call } = this.#context;
    const stamp = JSON.stringify(await readStamps(client, [byteStringToUtf8(state.prefix)], 0, call));
    if (stamp === this.#verifiedStamp && this.#hasSameRelease(state)) return undefined;
    const current = await openReader(this.#context).readConfiguration(state.prefix);
    if (!this.#hasSameRelease(current)) return this.#describeRelease(current);
    const key = findOverwrittenKey(this.change, current);
    this.#verifiedStamp = key === undefined ? stamp : undefined;
    if (key === undefined) return undefined;
    const entry = current.entries.get(key);
    return `${await this.#readAuthor(entry)} ${entry ? 'overwrote' : 'deleted'} ${formatDisplayKey(key)}`;
  }

  #hasSameRelease(state: ReleaseState): boolean {
    return getNewestRelease(state) === this.change.release && state.kind === this.#initial.kind;
  }

  async #describeRelease(current: Configuration): Promise<string> {
    const { prefix, canaryRevision, stable } = current;
    const [canary, release, name] = [getCanaryRelease(current), getStableRelease(current), formatDisplayKey(prefix)];
    if (canary !== undefined) {
      const author = await this.#readAuthor({ key: formatCanaryKey(prefix), modRevision: canaryRevision });
      return `${author} started a canary for release ${canary} of ${name}`;
    }
    if (release > this.change.release)
      return `${sanitizeForTerminal(stable?.by ?? UNKNOWN_AUTHOR)} published release ${release} of ${name}`;
    if (release < this.change.release) return `${UNKNOWN_AUTHOR} aborted the canary of ${name}`;
    const record = { key: formatConfigurationKey(prefix), modRevision: current.recordRevision };
    return `${await this.#readAuthor(record)} promoted the canary of ${name}`;
  }

  async #readAuthor(entry: Pick<StoreEntry, 'key' | 'modRevision'> | undefined): Promise<string> {
    const { client, call } = this.#context;
    const pairs = entry === undefined ? [] : [{ key: entry.key, mod_revision: entry.modRevision }];
    const authors = await fetchAuthors(client, pairs, call).catch((error: unknown) => {
      if (!(error instanceof RosterError)) throw error;
    });
    return sanitizeForTerminal(authors?.[0]?.name ?? UNKNOWN_AUTHOR);
  }
}
