import type { JSX } from 'preact';
import type { Instance, State } from '../../fleet/instance.ts';
import { isFlapping } from '../../fleet/services.ts';
import { Icon, type Shape } from '../../parts/icon.tsx';
import { t } from '../../text/text.ts';

/** `t` finds the texts here by their values. */
const WORDS: Readonly<Record<Exclude<State, 'up'> | 'flapping', readonly [Shape, string, string]>> = {
  failing: ['fail', 'Unhealthy', 'bad'],
  flapping: ['flap', 'Flapping', 'warn'],
  draining: ['drain', 'Drained', ''],
  maintenance: ['pause', 'Maintenance', ''],
  invalid: ['fail', 'Invalid', 'bad'],
  starting: ['wait', 'Starting', ''],
};

export function StateWord({ instance }: { instance: Instance }): JSX.Element {
  const state = instance.state === 'up' && isFlapping(instance) ? 'flapping' : instance.state;
  if (state === 'up') return <span class="soft">{t('Healthy')}</span>;
  const [shape, word, colour] = WORDS[state];
  return (
    <span
      class={`state ${colour}`}
      title={state === 'flapping' ? t('{n} status changes in the last 10 minutes', { n: instance.turns }) : undefined}
    >
      <Icon shape={shape} />
      {t(word)}
    </span>
  );
}
