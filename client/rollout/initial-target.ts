/** Chooses the values that an instance starts with: the newest ones, or its group's previous ones. */
import { withChildSignal, withTimeout } from '../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { formatTrack } from '../../model/rollouts/change.ts';
import { decideStart, findHalt } from '../../model/rollouts/decisions.ts';
import type { GroupName } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { isDenial } from '../kv/denial.ts';
import { type BaselineValues, loadBaseline } from './baseline.ts';
import type { GroupReader } from './group-reader.ts';
import type { GroupStore } from './group-store.ts';
import type { HaltKeeper } from './halt-keeper.ts';
import { type Offer, type RolloutValues, readChange, toValues } from './offer.ts';

/** Maximum time that the store can delay startup. */
const START_TIMEOUT_MS = 5_000;

export type FallbackOffer<T> = Offer<T> & { readonly isBaseline?: boolean };

export interface StartOptions<T> {
  /** The values that the application is already running with, if it outlives this process. */
  readonly running?: Offer<T> | undefined;
  /**
   * Interprets the group's baseline. If there is no baseline, finds other known-good values. Also called later, to leave
   * a canary during a halt.
   */
  loadFallback(baseline: BaselineValues | undefined): Promise<FallbackOffer<T> | undefined>;
}

interface StartContext {
  readonly client: EtcdClient;
  readonly name: GroupName;
  readonly ranges: readonly string[];
  readonly reader: GroupReader;
  readonly store: GroupStore;
  readonly haltKeeper: HaltKeeper;
  readonly log: Logger;
}

interface InitialTarget<T> {
  readonly wanted: RolloutValues<T>;
  readonly target: RolloutValues<T>;
}

/** Resolves with undefined if the rollout's state cannot be read in time. */
export async function chooseInitialTarget<T>(
  context: StartContext,
  newest: Offer<T>,
  options: StartOptions<T>,
  stop: AbortSignal,
): Promise<InitialTarget<T> | undefined> {
  try {
    const chosen = await withChildSignal(stop, (signal) =>
      withTimeout(readInitialTarget(context, newest, options, { signal }), START_TIMEOUT_MS, signal),
    );
    if (chosen === undefined) throw new Error(`timed out after ${START_TIMEOUT_MS / 1_000} s`);
    return chosen;
  } catch (error) {
    // Missing permissions have their own warning.
    if (options.running === undefined && !stop.aborted && !isDenial(error))
      context.log.warn(
        { ...context.name, reason: toErrorMessage(error) },
        "starting with the newest values, because the rollout's state cannot be read",
      );
    return undefined;
  }
}

async function readInitialTarget<T>(
  { client, name, ranges, reader, store, haltKeeper, log }: StartContext,
  newest: Offer<T>,
  { running, loadFallback }: StartOptions<T>,
  call: CallOptions,
): Promise<InitialTarget<T>> {
  const change = newest.origin && (await readChange(client, ranges, newest.origin, call));
  const wanted = toValues(newest, change);
  if (change === undefined || running !== undefined) return { wanted, target: wanted };
  let group = await reader.read(undefined, change, call);
  // An abandoned turn gets no grace period here: it may be this instance's own, from before a crash. A full store
  // rejects the halt, but the baseline is still readable.
  while (await haltKeeper.sweep(group, change, 0, call).catch(() => false))
    group = await reader.read(undefined, change, call);
  const track = formatTrack(ranges, false);
  const start = decideStart(change, track, group);
  if (start.kind === 'newest') {
    if (start.isFirst) await store.putBaseline(track, undefined, group, call);
    return { wanted, target: wanted };
  }
  const baseline = start.change && (await loadBaseline(client, start.change, change, call));
  const fallback = await loadFallback(baseline);
  const isHalted = findHalt(group, change) !== undefined;
  if (fallback === undefined || fallback.id === newest.id) {
    if (isHalted)
      log.warn(name, 'starting with the newest values although the rollout is halted, because no others are available');
    return { wanted, target: wanted };
  }
  const cause = isHalted ? 'the rollout is halted' : 'no instance has confirmed the newest ones yet';
  log.warn(name, `starting with the group's previous values, because ${cause}`);
  return { wanted, target: toValues(fallback, fallback.isBaseline ? baseline?.change : undefined) };
}
