import type { JSX } from 'preact';
import { type InstanceState, isUnchecked } from '../../../model/fleet/instance-status.ts';
import { Icon, type Shape } from '../../components/icon.tsx';
import { type FleetInstance, isFlapping } from '../../fleet/services.ts';
import { t } from '../../text/text.ts';

/** These labels are passed to `t`, which looks up translations by value. */
const STATE_BADGES: Readonly<Record<InstanceState | 'flapping' | 'unchecked', readonly [Shape, string, string]>> = {
  up: ['check', 'Healthy', 'good'],
  unchecked: ['check', 'Unchecked', ''],
  expired: ['fail', 'Expired', 'bad'],
  held: ['behind', 'Held', 'warn'],
  failing: ['fail', 'Unhealthy', 'bad'],
  flapping: ['flap', 'Flapping', 'warn'],
  draining: ['drain', 'Drained', ''],
  maintenance: ['pause', 'Maintenance', ''],
  invalid: ['fail', 'Invalid', 'bad'],
  starting: ['wait', 'Starting', ''],
};

export function StateBadge({ instance }: { instance: FleetInstance }): JSX.Element {
  const steadyState = isUnchecked(instance) ? 'unchecked' : instance.state;
  const state = instance.state === 'up' && isFlapping(instance) ? 'flapping' : steadyState;
  const [shape, label, color] = STATE_BADGES[state];
  return (
    <span
      class={`state ${color}`}
      title={state === 'flapping' ? t('{n} status changes in the last 10 minutes', { n: instance.turns }) : undefined}
    >
      <Icon shape={shape} />
      {t(label)}
    </span>
  );
}
