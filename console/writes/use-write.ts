/** Loads what the user must review before a write, and submits the write against that review. */
import { useEffect, useState } from 'preact/hooks';
import { ROSTERCTL_ONLY } from '../releases/commands.ts';
import { configurationsMirror, watchConfigurations } from '../releases/configurations.ts';
import type { Commands } from '../store/commands.ts';
import { state as connection } from '../store/live.ts';
import { type Audience, isCanaryAudience, type ReviewedEdit } from '../store/reviewed-edit.ts';
import { formatWriteCommands } from './commands.ts';
import { type AffectedConfiguration, findObstacle, selectEdits, type WriteRequest } from './key-writer.ts';
import { loadAffectedConfigurations, type SubmitOptions, submitWrite } from './submit.ts';

export interface PendingWrite extends WriteRequest {
  readonly isRelease: boolean;
  /** No release is possible, and the user has not chosen to write without one. */
  readonly isBlocked: boolean;
  /** For the "Copy as" menu; undefined offers every language. */
  readonly languages: readonly (keyof Commands)[] | undefined;
  formatCommands(reason?: string): Commands;
  /** `edits` may differ from the reviewed edits only in their leases. */
  submit(options: SubmitOptions, edits?: readonly ReviewedEdit[]): Promise<void>;
}

/**
 * Reloads the review when `inputs` change. A missing or outdated review is safe, because the writer rejects a write
 * whose configuration the user was not shown.
 */
export function useWrite(edits: readonly ReviewedEdit[], audience: Audience, inputs: readonly unknown[]): PendingWrite {
  const [loaded, setLoaded] = useState<readonly AffectedConfiguration[]>([]);
  const [attempts, setAttempts] = useState(0);
  useEffect(watchConfigurations, []);
  useEffect(() => {
    if (edits.length === 0) return;
    let isCurrent = true;
    loadAffectedConfigurations(edits).then(
      (found) => isCurrent && setLoaded(found),
      // Submitting repeats the read, and reports its error.
      () => {},
    );
    return () => {
      isCurrent = false;
    };
  }, [...inputs, attempts, configurationsMirror.pairs.value, connection.value]);
  const reviewed = loaded.filter(({ state }) => selectEdits(edits, state.prefix).length > 0);
  const request = { edits, audience, reviewed };
  const isRelease = isCanaryAudience(audience) || (audience !== 'keys' && reviewed.length > 0);
  return {
    ...request,
    isRelease,
    isBlocked: isRelease && reviewed.some((each) => findObstacle(each, edits) !== undefined),
    languages: isRelease ? ROSTERCTL_ONLY : undefined,
    formatCommands: (reason) => formatWriteCommands(request, reason),
    submit: (options, final = edits) =>
      submitWrite({ ...request, edits: final }, options).finally(() => setAttempts((count) => count + 1)),
  };
}
