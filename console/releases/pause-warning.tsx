import type { JSX } from 'preact';
import { describePause } from '../fleet/rollout-text.ts';
import type { Bytes } from '../store/bytes.ts';
import { t } from '../text/text.ts';
import { usePause } from './use-pause.ts';

/** Warns that a change will wait, if the prefix is paused. */
export function PauseWarning({ prefix }: { prefix: Bytes }): JSX.Element | null {
  const pause = usePause(prefix);
  return pause === undefined ? null : (
    <p class="warn">
      {describePause(pause)} {t('Instances that take turns apply no changes until you resume or roll back.')}
    </p>
  );
}
