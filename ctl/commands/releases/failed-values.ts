/** Keeps commands from publishing values that have already failed. */
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import type { Values } from '../../../model/releases/values.ts';
import { readFailedValues } from '../../../model/rollout-status/failed-release.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { formatNameList } from '../services/format.ts';
import { openStore } from './releases.ts';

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
