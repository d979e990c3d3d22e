/**
 * Presents an instance in Consul's terms, regardless of how it was registered. The Consul API, DNS and templates share
 * these rules.
 */
import { type CheckResult, type CheckStatus, findWorstStatus } from './check-result.ts';
import type { Instance } from './instance.ts';

type ConsulViewSource = Pick<Instance, 'name' | 'id' | 'ip' | 'state' | 'attrs' | 'host' | 'consul'>;

const STATE_CHECKS = {
  starting: ['starting', 'Service Starting'],
  failing: ['flapping', 'Flap Damping'],
  draining: ['draining', 'Service Draining'],
  maintenance: ['maintenance', 'Service Maintenance Mode'],
} as const;

export const resolveConsulId = ({ id, consul }: ConsulViewSource): string => consul?.id ?? id;
export const resolveConsulAddress = ({ ip, consul }: ConsulViewSource): string => consul?.hostname ?? ip;
export const resolveConsulMeta = ({ attrs, consul }: ConsulViewSource): Instance['attrs'] => consul?.meta ?? attrs;

/** Consul's default message for maintenance mode without a reason. */
export function formatDefaultMaintenanceReason(scope: 'node' | 'service'): string {
  return `Maintenance mode is enabled for this ${scope}, but no reason was provided. This is a default message.`;
}

/** An instance that was not registered in Consul's format gets a single check that represents its state. */
export function listServiceChecks(instance: ConsulViewSource): CheckResult[] {
  const { name, id, consul } = instance;
  if (consul !== undefined) return [...listStateChecks(instance), ...applyGuard(instance, consul.checks)];
  const { state } = instance.host ?? instance;
  const status = state === 'up' ? 'passing' : 'critical';
  return [{ id: `service:${id}`, name: `Service '${name}' check`, status, notes: '', output: state, type: '' }];
}

/** The checks of the instance's node, without `serfHealth`. */
export function listNodeChecks(instance: ConsulViewSource): CheckResult[] {
  return applyGuard(instance, instance.host?.checks ?? []);
}

/** Returns a critical check if the instance is out of service for a reason other than its own checks. */
export function listStateChecks(instance: ConsulViewSource, reason = instance.consul?.reason): CheckResult[] {
  const { state } = instance.host ?? instance;
  const { checks = [], isUnresolved } = instance.consul ?? {};
  const isExplained = isUnresolved || findWorstStatus(checks) === 'critical';
  if (state === 'up' || (isExplained && (state === 'starting' || state === 'failing'))) return [];
  const [kind, name] = STATE_CHECKS[state];
  const [notes, type] =
    state === 'maintenance' ? [reason || formatDefaultMaintenanceReason('service'), state] : ['', ''];
  return [{ id: `_service_${kind}:${resolveConsulId(instance)}`, name, status: 'critical', notes, output: '', type }];
}

/** DNS returns every instance that is not `critical`, and `?passing` only those that are `passing`. */
export function computeConsulStatus(instance: ConsulViewSource): CheckStatus {
  return findWorstStatus([...listNodeChecks(instance), ...listServiceChecks(instance)]);
}

/** The status that Consul's Go client derives from the checks. It recognizes maintenance mode by the check's ID. */
export function computeAggregatedStatus(instance: ConsulViewSource): CheckStatus | 'maintenance' {
  const checks = [...listNodeChecks(instance), ...listServiceChecks(instance)];
  const isPaused = checks.some(({ id }) => id === '_node_maintenance' || id.startsWith('_service_maintenance:'));
  return isPaused ? 'maintenance' : findWorstStatus(checks);
}

/** `--max-withdrawn` keeps an instance `up` even though a check is critical, and clients must keep using it. */
function applyGuard({ state }: ConsulViewSource, checks: readonly CheckResult[]): CheckResult[] {
  return checks.map((check) =>
    state === 'up' && check.status === 'critical' ? { ...check, status: 'passing' } : check,
  );
}
