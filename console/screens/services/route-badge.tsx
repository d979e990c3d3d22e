/** The badge for a route's status. */
import type { JSX } from 'preact';
import { adaptLabel, type RouteOutcome, type RouteState } from '../../../model/fleet/route-status.ts';
import { Icon, type Shape } from '../../components/icon.tsx';
import { escapeInvisible } from '../../store/bytes.ts';
import { formatList, t } from '../../text/text.ts';

/** These labels are passed to `t`, which looks up translations by value. */
export const ROUTE_BADGES: Readonly<Record<RouteState, readonly [Shape, string, string]>> = {
  active: ['check', 'Active', 'good'],
  unavailable: ['fail', 'No healthy instances (503)', 'bad'],
  retained: ['behind', 'Retained (503)', 'warn'],
  conflict: ['fail', 'Route conflict', 'bad'],
  rejected: ['fail', 'Route rejected', 'bad'],
  partial: ['fail', 'Instances rejected', 'warn'],
  invalid: ['fail', 'Invalid', 'bad'],
  limit: ['fail', 'Over the limit', 'bad'],
  unreported: ['wait', 'No renderer', ''],
  failed: ['fail', 'Update failed', 'bad'],
  pending: ['wait', 'Pending', ''],
  unserved: ['fail', 'Not served', 'bad'],
  refused: ['fail', 'Refused (503)', 'bad'],
  unconfirmed: ['wait', 'Reload not confirmed', ''],
  unknown: ['wait', 'Status unknown', 'warn'],
};

export function OutcomeBadge({
  outcome: { state, renderers },
  route,
}: {
  outcome: RouteOutcome;
  route: string;
}): JSX.Element {
  const [shape, label, color] = ROUTE_BADGES[state];
  const status = adaptLabel(t(label), route);
  return (
    <span class={`state ${color}`}>
      <Icon shape={shape} />
      {renderers.length === 0
        ? status
        : t('{status} on {hosts}', { status, hosts: escapeInvisible(formatList(renderers)) })}
    </span>
  );
}
