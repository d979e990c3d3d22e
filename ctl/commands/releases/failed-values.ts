/** Keeps commands from publishing values that have already failed. */
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import type { CanaryState } from '../../../model/releases/state.ts';
import type { Values } from '../../../model/releases/values.ts';
import { readFailedValues } from '../../../model/rollout-status/failed-release.ts';
import { findCanaryRejection } from '../../../model/rollout-status/warnings.ts';
import { readIfPermitted } from '../../../model/store.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { formatNameList } from '../services/format.ts';
import { openReader, openStore } from './releases.ts';

/** Throws a CommandError with `hint`, or only warns if `force` is set. */
export async function assertNotFailed(
  context: Context,
  configuration: Configuration,
  values: Values,
  { force, hint }: { force: boolean | undefined; hint: string },
): Promise<void> {
  const { haltSource } = new ProgressReader(context.client, context.call);
  const failed = await readFailedValues(openStore(context), haltSource, configuration, values);
  if (failed === undefined) return;
  const { prefix } = configuration;
  const names = formatNameList(failed.keys.map((key) => formatDisplayKey(key.slice(prefix.length))));
  const message = `release ${failed.release} of ${formatDisplayKey(prefix)} failed with the same changes to ${names}`;
  if (force) return context.warnOnce(`Warning: ${message}`);
  const failure = new CommandError(`${message}: nothing was changed`);
  failure.hint = hint;
  throw failure;
}

/** Rejects the promotion of a canary that an instance is rejecting. */
export async function assertNotRejected(context: Context, state: CanaryState): Promise<void> {
  const subscribers = await readIfPermitted(openStore(context), openReader(context).readSubscribers(state));
  const progress = new ProgressReader(context.client, context.call);
  const groups = (await readIfPermitted(openStore(context), progress.read(state.prefix))) ?? [];
  const failure = findCanaryRejection(state, subscribers ?? [], groups);
  if (failure === undefined) return;
  const error = new CommandError(sanitizeForTerminal(`${failure.name} rejected this release: ${failure.why}`));
  error.hint = `run rosterctl config abort ${shellQuoteKey(state.prefix)}, or use --force to promote it`;
  throw error;
}
