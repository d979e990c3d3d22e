import { type AddressInfo, createServer } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { CHECK_DEFAULTS, type Check, ReportedFailure } from '../../../health-checks/check.ts';
import { tcpProbe } from '../../../health-checks/probes.ts';
import { resolveAnyAddress } from '../../../health-checks/resolver.ts';
import { DesiredState } from '../../../registrator/agent/desired/desired.ts';
import { HealthMonitor } from '../../../registrator/health/monitor.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import { createRecordingLog } from '../store.ts';
import { eventually } from '../wait.ts';

let monitor: HealthMonitor;
afterEach(() => monitor.close());

describe('HealthMonitor', () => {
  it("derives a service's state from its checks, and preserves unchanged checks across reports", async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    let connections = 0;
    server.on('connection', () => connections++);
    const log = createRecordingLog();
    const reports: (readonly AgentService[])[] = [];
    monitor = new HealthMonitor((_group, services) => void reports.push(services), log);
    const probe = tcpProbe({ host: '127.0.0.1', port, tls: false, skipVerify: false }, resolveAnyAddress);
    const checks: Check[] = [{ ...CHECK_DEFAULTS, probe, intervalMs: 20, fall: 1 }];
    const base = { id: 'a', name: 'db', ip: '127.0.0.1', port, protocol: 'tcp', state: 'up' } as const;
    const service: AgentService = { ...base, tags: [], attrs: {}, origin: 'test', checks };
    monitor.set('group', [service]);
    expect(reports.at(-1)![0]!.state).toBe('starting');
    await monitor.waitForInitialResults();
    expect(reports.at(-1)![0]!.state).toBe('up');
    monitor.set('group', [{ ...service, tags: ['new'] }]);
    expect(reports.at(-1)![0]).toMatchObject({ tags: ['new'], state: 'up' });
    monitor.set('group', [{ ...service, state: 'draining' }]);
    expect(reports.at(-1)![0]!.state).toBe('draining');
    monitor.set('group', [service]);
    const reported = reports.length;
    await eventually('more probes', () => connections > 5);
    expect(reports).toHaveLength(reported);
    server.close();
    await eventually('failing', () => reports.at(-1)![0]!.state === 'failing');
    expect(log.lines).toEqual(['info health check passed', 'warn health check failed']);
    expect(log.reasons).toEqual([expect.stringMatching(/ECONNREFUSED/)]);
  });

  describe('when a check is added or edited', () => {
    const base = { id: 'a', name: 'db', ip: '127.0.0.1', port: 1, protocol: 'tcp', state: 'up' } as const;
    const pass = async () => {};
    const fail = () => Promise.reject(new Error('no'));
    const check = (text: string, run = pass, extra = {}): Check => ({
      ...CHECK_DEFAULTS,
      probe: { text, run, ...extra },
      graceMs: 0,
      fall: 1,
    });

    /** Resolves with the states that are reported from the change until the first result. */
    async function change(before: Partial<AgentService>, after: Partial<AgentService>): Promise<string[]> {
      const states: string[] = [];
      monitor = new HealthMonitor((_group, [service]) => void states.push(service!.state), createRecordingLog());
      for (const fields of [before, after]) {
        states.length = 0;
        monitor.set('group', [{ ...base, tags: [], attrs: {}, origin: 'test', ...fields }]);
        await monitor.waitForInitialResults();
      }
      return states;
    }

    it.each([[[]], [[check('old')]]])('keeps a healthy instance up until the new check fails', async (checks) => {
      expect(await change({ checks }, { checks: [check('new')] })).toEqual(['up']);
      monitor.close();
      // The instance is already running, so it needs no grace period.
      const failing = { ...check('new', fail), graceMs: 3_600_000 };
      expect(await change({ checks }, { checks: [failing] })).toEqual(['up', 'failing']);
    });

    it('applies a reported failure to an initially healthy instance during its grace period', async () => {
      const reported = check('new', () => Promise.reject(new ReportedFailure('no')));
      const checks = [{ ...reported, initiallyUp: true, graceMs: 3_600_000 }];
      expect(await change({ state: 'draining' }, { checks })).toEqual(['up', 'failing']);
    });

    it.each<[string, Partial<AgentService>, Partial<AgentService>]>([
      ['was unhealthy', { checks: [check('old', fail)] }, {}],
      ['was stopping', { state: 'draining' }, {}],
      ['has a new address', {}, { ip: '127.0.0.2' }],
      ['has a new port', {}, { port: 2 }],
      ['has a new ID', {}, { id: 'b' }],
      ['is managed by the API', {}, { checks: [check('new', pass, { inheritedHealth: () => undefined })] }],
    ])('waits for the check to pass if the instance %s', async (_, before, after) => {
      expect(await change(before, { checks: [check('new')], ...after })).toEqual(['starting', 'up']);
    });
  });

  it('re-evaluates a service only when one of its own checks changes', async () => {
    const count = 300;
    let serializations = 0;
    const details = {
      toJSON: () => {
        serializations++;
      },
    };
    const run = async () => {
      throw new Error('no');
    };
    const services = Array.from({ length: count }, (_, i): AgentService => {
      const check = { ...CHECK_DEFAULTS, probe: { text: `${i}`, details, run }, graceMs: 0, fall: 1 };
      const base = { id: `${i}`, name: 'db', ip: '127.0.0.1', port: 1, protocol: 'tcp', state: 'up' } as const;
      return { ...base, tags: [], attrs: {}, origin: 'test', checks: [check] };
    });
    const state = new DesiredState(createRecordingLog(), () => {});
    monitor = new HealthMonitor((...report) => state.set(...report), createRecordingLog());
    monitor.set('group', services);
    await monitor.waitForInitialResults();
    expect([...state.services().values()].every((service) => service.state === 'failing')).toBe(true);
    expect(serializations).toBeLessThan(10 * count);
  });
});
