import { describe, expect, it } from 'vitest';
import type { ServiceState } from '../../../model/services/instance.ts';
import { WithdrawalGuard } from '../../../registrator/health/withdrawal-guard.ts';
import type { AgentService } from '../../../registrator/service/service.ts';

/** Creates a guard. `apply` runs it on instances in the given states and returns the resulting states. */
function createGuard(percent: number) {
  const lines: string[] = [];
  const record = (_fields: object, message: string): void => void lines.push(message);
  const guard = new WithdrawalGuard(percent, { debug: record, info: record, warn: record, error: record });
  const apply = (...states: ServiceState[]): string => {
    const services = states.map((state, index): [string, AgentService] => {
      const base = { name: 'web', id: `i${index}`, ip: '10.0.0.1', port: index + 1, protocol: 'tcp' } as const;
      return [`web/i${index}`, { ...base, state, tags: [], attrs: {}, origin: 'test' }];
    });
    const result = [...guard.apply(new Map(services)).values()];
    return result.map(({ state, held }) => (held ? 'held' : state)).join(' ');
  };
  return { apply, lines };
}

describe('WithdrawalGuard', () => {
  it('holds unhealthy instances beyond the limit, and deregisters them as others recover', () => {
    const { apply, lines } = createGuard(50);
    expect(apply('up', 'up', 'up', 'up')).toBe('up up up up');
    expect(apply('up', 'failing', 'up', 'up')).toBe('up failing up up');
    expect(apply('failing', 'failing', 'failing', 'failing')).toBe('failing failing held held');
    expect(apply('failing', 'failing', 'failing', 'failing')).toBe('failing failing held held');
    expect(apply('up', 'failing', 'failing', 'failing')).toBe('up failing failing held');
    expect(apply('up', 'up', 'up', 'up')).toBe('up up up up');
    const heldMessage =
      'keeping an unhealthy instance registered because too many instances of the service are failing at once';
    const releasedMessage = '--max-withdrawn no longer applies to this instance; using its health check status again';
    expect(lines).toEqual([heldMessage, heldMessage, releasedMessage, releasedMessage]);
  });

  it('deregisters the only local instance, because other hosts may run more', () => {
    const { apply } = createGuard(10);
    apply('up');
    expect(apply('failing')).toBe('failing');
  });

  it('does not hold an instance that has not been healthy since it started', () => {
    const { apply } = createGuard(50);
    apply('up', 'up', 'starting');
    expect(apply('failing', 'failing', 'failing')).toBe('failing held failing');
    expect(apply('failing', 'starting', 'failing')).toBe('failing starting failing');
    expect(apply('failing', 'failing', 'failing')).toBe('failing failing failing');
  });

  it('does not count instances that are draining or in maintenance', () => {
    const { apply } = createGuard(50);
    apply('up', 'up', 'up');
    expect(apply('draining', 'failing', 'failing')).toBe('draining failing held');
  });
});
