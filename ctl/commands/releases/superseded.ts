/** Watches for another client replacing the change that `--wait` waits for. */
import { fetchAuthors } from '../../../client/history/authors.ts';
import { readStamps } from '../../../client/rollout/stamps.ts';
import { RosterError } from '../../../core/errors.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import { getCanaryRelease, getStableRelease, type ReleaseState } from '../../../model/releases/state.ts';
import {
  type AwaitedChange,
  findOverwrittenKey,
  fixChange,
  getNewestRelease,
  type OwnChange,
} from '../../../model/rollout-status/awaited-change.ts';
import type { Entry } from '../../../model/store.ts';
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
    this.change = fixChange(initial, own);
  }

  /** Says who has replaced the change, if anyone. Must follow the read of the reports, which refer to the live keys. */
  async findReplacement(state: ReleaseState): Promise<string | undefined> {
    const { client, call } = this.#context;
    const stamp = JSON.stringify(await readStamps(client, [byteStringToUtf8(state.prefix)], 0, call));
    if (stamp === this.#verifiedStamp && this.#hasSameRelease(state)) return undefined;
    const current = await openReader(this.#context).readConfiguration(state.prefix);
    if (!this.#hasSameRelease(current)) return describeRelease(this.change.release, current);
    const key = findOverwrittenKey(this.change, current);
    this.#verifiedStamp = key === undefined ? stamp : undefined;
    if (key === undefined) return undefined;
    const entry = current.entries.get(key);
    return `${await this.#readAuthor(entry)} ${entry ? 'overwrote' : 'deleted'} ${formatDisplayKey(key)}`;
  }

  #hasSameRelease(state: ReleaseState): boolean {
    return getNewestRelease(state) === this.change.release && state.kind === this.#initial.kind;
  }

  async #readAuthor(entry: Entry | undefined): Promise<string> {
    const { client, call } = this.#context;
    const pairs = entry === undefined ? [] : [{ key: entry.key, mod_revision: entry.modRevision }];
    const authors = await fetchAuthors(client, pairs, call).catch((error: unknown) => {
      if (!(error instanceof RosterError)) throw error;
    });
    return sanitizeForTerminal(authors?.[0]?.name ?? UNKNOWN_AUTHOR);
  }
}

function describeRelease(awaited: number, current: Configuration): string {
  const [stable, prefix] = [getStableRelease(current), formatDisplayKey(current.prefix)];
  return stable > awaited && getCanaryRelease(current) === undefined
    ? `${sanitizeForTerminal(current.stable?.by ?? UNKNOWN_AUTHOR)} published release ${stable} of ${prefix}`
    : `${UNKNOWN_AUTHOR} changed the release of ${prefix}`;
}
