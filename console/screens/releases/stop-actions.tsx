/** The actions for a stopped rollout: undo the change, or else continue. Those of another prefix are links. */
import type { JSX } from 'preact';
import type { ReleaseState } from '../../../model/releases/state.ts';
import type { Cause } from '../../../model/rollout-status/causes.ts';
import type { Stop } from '../../fleet/rollout-text.ts';
import { buildHref } from '../../routing/route.ts';
import { escapeInvisible, fromText } from '../../store/bytes.ts';
import { mayWrite } from '../../store/permissions.ts';
import { t } from '../../text/text.ts';
import type { ReleaseActionRequest } from './action-dialog.tsx';
import { type Control, mayControl } from './control-dialog.tsx';

export interface Rollback {
  /** The earlier releases that did not fail, newest first. */
  readonly targets: readonly number[];
  readonly ask: (request: ReleaseActionRequest) => void;
}

export interface Controls {
  readonly state: ReleaseState;
  /** Undefined for a prefix without releases. */
  readonly rollback?: Rollback | undefined;
  readonly ask: (control: Control) => void;
}

type ReleaseCause = Extract<Cause, { readonly release: number }>;

/** `isBehind` blames this prefix if the causes are unknown. */
export function StopActions({
  stop,
  isBehind,
  controls,
}: {
  stop: Stop;
  isBehind: boolean;
  controls: Controls;
}): JSX.Element {
  const { prefix } = controls.state;
  const causes = stop.causes.filter((cause): cause is ReleaseCause => 'release' in cause);
  const own = causes.find((cause) => fromText(cause.prefix) === prefix);
  const others = new Set(causes.map((cause) => cause.prefix).filter((each) => fromText(each) !== prefix));
  const isBlamed = own !== undefined || (stop.kind !== 'blocked' && stop.causes.length === 0 && isBehind);
  return (
    <div class="acts">
      {isBlamed && mayWrite(prefix) ? <UndoButton cause={own} controls={controls} /> : null}
      {[...others].map((other) => (
        <a key={other} class="btn main" href={buildHref('releases', fromText(other))}>
          {t('Roll back in {prefix}', { prefix: escapeInvisible(other) })}
        </a>
      ))}
      {stop.kind === 'crashing' ? null : <ContinueButton stop={stop} controls={controls} />}
    </div>
  );
}

function UndoButton({
  cause,
  controls: { state, rollback },
}: {
  cause: ReleaseCause | undefined;
  controls: Controls;
}): JSX.Element | null {
  if (rollback === undefined) return null;
  const { targets, ask } = rollback;
  // A canary rules out a rollback.
  if (state.kind === 'canary') {
    return (
      <button type="button" class="btn main" onClick={() => ask({ kind: 'abort', release: state.canary.release })}>
        {t('Abort canary…')}
      </button>
    );
  }
  const good = targets.find((target) => cause?.kind === 'release' && target === cause.good) ?? targets[0];
  const release = cause?.kind === 'drift' ? cause.release : good;
  return release === undefined ? (
    <span>{t('No earlier release is known to be good. Choose a release from the list, or publish a fix.')}</span>
  ) : (
    <button type="button" class="btn main" onClick={() => ask({ kind: 'rollback', release })}>
      {t('Roll back to release {n}…', { n: release })}
    </button>
  );
}

function ContinueButton({
  stop: { kind, owner },
  controls: { state, ask },
}: {
  stop: Stop;
  controls: Controls;
}): JSX.Element | null {
  const isBlocked = kind === 'blocked';
  if (fromText(owner) !== state.prefix) {
    const values = { prefix: escapeInvisible(owner) };
    return (
      <a class="btn" href={buildHref('releases', fromText(owner))}>
        {isBlocked ? t('Override in {prefix}', values) : t('Resume in {prefix}', values)}
      </a>
    );
  }
  return mayControl(state.prefix) ? (
    <button type="button" class="btn" onClick={() => ask(isBlocked ? 'override' : 'resume')}>
      {isBlocked ? t('Override…') : t('Resume…')}
    </button>
  ) : null;
}
