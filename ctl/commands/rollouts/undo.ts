/** Names the change behind a failure, and suggests commands to undo it. */
import { byteStringToUtf8, utf8ToByteString } from '../../../core/util/bytes.ts';
import type { ReleaseState } from '../../../model/releases/state.ts';
import type { Cause } from '../../../model/rollout-status/causes.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';

export const displayPrefix = (prefix: string): string => formatDisplayKey(utf8ToByteString(prefix));

export const formatConfigCommand = (name: string, prefix: string): string =>
  `rosterctl config ${name} ${shellQuoteKey(utf8ToByteString(prefix))}`;

export function describeCause(cause: Cause): string {
  if (cause.kind === 'templates') return 'a template edit';
  if (cause.kind === 'restart') return 'a restart on request';
  const prefix = displayPrefix(cause.prefix);
  if (cause.kind === 'keys') return `a change under ${prefix}`;
  if (cause.kind === 'drift') return `a change under ${prefix} outside release ${cause.release}`;
  return `${cause.kind === 'canary' ? 'the canary for ' : ''}release ${cause.release} of ${prefix}`;
}

/** `state` is that of the configuration that the user has asked about. It is blamed if no cause is known. */
export function suggestUndo(state: ReleaseState | undefined, causes: readonly Cause[]): string[] {
  if (causes.length > 0) return [...new Set(causes.flatMap((cause) => suggestSteps(state, cause)))];
  if (state === undefined || state.kind === 'unreleased' || (state.kind === 'stable' && state.record.previous === 0))
    return [];
  return [formatConfigCommand(state.kind === 'canary' ? 'abort' : 'rollback', byteStringToUtf8(state.prefix))];
}

function suggestSteps(state: ReleaseState | undefined, cause: Cause): string[] {
  if (cause.kind === 'templates') return ['restore the previous templates'];
  if (cause.kind === 'restart') return ['restore the previous program or its files'];
  const { prefix } = cause;
  if (cause.kind === 'keys') return [`restore the previous values of ${displayPrefix(prefix)}`];
  const [abort, rollback] = [formatConfigCommand('abort', prefix), formatConfigCommand('rollback', prefix)];
  if (cause.kind === 'canary') return [abort];
  const own = state !== undefined && byteStringToUtf8(state.prefix) === prefix ? state : undefined;
  // A rollback is rejected during a canary.
  const first = own?.kind === 'canary' ? [abort] : [];
  if (cause.kind !== 'release') return [...first, `${rollback} --to ${cause.release} --force`];
  const isDefault = cause.good === undefined || (own?.kind === 'stable' && own.record.previous === cause.good);
  return [...first, isDefault ? rollback : `${rollback} --to ${cause.good}`];
}
