/** Detects edits to a resource that takes turns, if they would restart its service outside a turn. */
import { isDeepStrictEqual } from 'node:util';
import { type Resource, ResourceError } from './template-resource.ts';

function pickProcessSettings({ reload: { action }, templates }: Resource): unknown {
  return [action?.kind === 'child' ? [action.command, action.signal] : undefined, templates.map(({ dest }) => dest)];
}

/**
 * Such an edit usually reaches all hosts simultaneously, so the running definition is kept until the renderer restarts.
 */
export function findRolloutBypassingEdit(running: Resource | undefined, edited: Resource): ResourceError | undefined {
  if (running === undefined || edited.rollout === undefined) return undefined;
  if (isDeepStrictEqual(pickProcessSettings(running), pickProcessSettings(edited))) return undefined;
  const reason =
    'a new exec_cmd, reload_signal or dest cannot wait for its turn; restart the renderers one at a time to apply it';
  return new ResourceError(edited.file, reason);
}
