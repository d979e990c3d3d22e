import type { JSX } from 'preact';
import { type InstanceStatus, type InstanceState, isUnchecked } from '../../../model/fleet/instance-status.ts';
import { Icon, type Shape } from '../../components/icon.tsx';
import { isStale } from '../../fleet/problem-summary.ts';
import { t } from '../../text/text.ts';

/** These labels are passed to `t`, which looks up translations by value. */
const STATE_BADGES: Readonly<
  Record<InstanceState | 'crashed' | 'unchecked' | 'unknown', readonly [Shape, string, string]>
> = {
  up: ['check', 'Healthy', 'good'],
  unchecked: ['check', 'Unchecked', ''],
  unknown: ['wait', 'Unknown', ''],
  expired: ['fail', 'Expired', 'bad'],
  held: ['behind', 'Held', 'warn'],
  failing: ['fail', 'Unhealthy', 'bad'],
  crashed: ['fail', 'Crashed', 'bad'],
  draining: ['drain', 'Drained', ''],
  maintenance: ['pause', 'Maintenance', ''],
  invalid: ['fail', 'Invalid', 'bad'],
  starting: ['wait', 'Starting', ''],
};

export function StateBadge({ instance }: { instance: InstanceStatus }): JSX.Element {
  const steadyState = isUnchecked(instance) ? 'unchecked' : instance.state;
  const state = instance.state === 'failing' && instance.hasCrashed ? 'crashed' : steadyState;
  const [shape, label, color] = STATE_BADGES[isStale.value && instance.state === 'up' ? 'unknown' : state];
  return (
    <span class={`state ${color}`}>
      <Icon shape={shape} />
      {t(label)}
    </span>
  );
}
