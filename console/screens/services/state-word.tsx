import type { JSX } from 'preact';
import type { Instance, State } from '../../fleet/instance.ts';
import { isFlapping } from '../../fleet/services.ts';
import { Icon, type Shape } from '../../parts/icon.tsx';
import { t } from '../../text/text.ts';

/** `t` finds the texts here by their values. */
const WORDS: Readonly<Record<Exclude<State, 'up'> | 'flapping', readonly [Shape, string, string]>> = {
  failing: ['fail', 'fails', 'bad'],
  flapping: ['flap', 'comes and goes', 'warn'],
  draining: ['drain', 'drained', ''],
  maintenance: ['pause', 'maintenance', ''],
  invalid: ['fail', 'invalid', 'bad'],
  starting: ['wait', 'starts', ''],
};

export function StateWord({ instance }: { instance: Instance }): JSX.Element {
  const state = instance.state === 'up' && isFlapping(instance) ? 'flapping' : instance.state;
  if (state === 'up') return <span class="soft">{t('passes')}</span>;
  const [shape, word, colour] = WORDS[state];
  return (
    <span
      class={`state ${colour}`}
      title={state === 'flapping' ? t('{n} changes in ten minutes', { n: instance.turns }) : undefined}
    >
      <Icon shape={shape} />
      {t(word)}
    </span>
  );
}
