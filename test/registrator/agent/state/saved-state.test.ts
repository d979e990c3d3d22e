import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { CHECK_DEFAULTS, type Check, type Probe } from '../../../../health-checks/check.ts';
import { Heartbeats } from '../../../../health-checks/heartbeats.ts';
import { monotonicMs } from '../../../../lib/host/boot.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { DesiredState, MAINTENANCE_ENTRIES_MAX } from '../../../../registrator/agent/desired/desired.ts';
import { AgentStatePersister } from '../../../../registrator/agent/state/agent-memory.ts';
import {
  type AgentState,
  EMPTY_STATE,
  type LoadedState,
  STATE_FILE,
  StateFile,
} from '../../../../registrator/agent/state/state-file.ts';
import { HealthMonitor } from '../../../../registrator/health/monitor.ts';
import { WithdrawalGuard } from '../../../../registrator/health/withdrawal-guard.ts';
import type { AgentService } from '../../../../registrator/service/service.ts';
import { advanceTime } from '../../../support/advance-time.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { createRecordingLog } from '../../store.ts';

const TTL_MS = 15_000;
const web: AgentService = {
  name: 'web',
  id: 'a',
  ip: '10.0.0.1',
  port: 80,
  protocol: 'tcp',
  state: 'up',
  tags: [],
  attrs: {},
  origin: 'test',
};

/** A simulated host whose saved state persists across agent processes. */
class Host {
  writes = 0;
  #disk: LoadedState = { ...EMPTY_STATE, savedAtMs: Number.NEGATIVE_INFINITY };

  start(percent = 100) {
    let isAlive = true;
    const file = {
      load: (): LoadedState => structuredClone(this.#disk),
      save: async (next: AgentState, force = false): Promise<boolean> => {
        const { savedAtMs: _, ...previous } = this.#disk;
        if (!isAlive || (!force && JSON.stringify(previous) === JSON.stringify(next))) return true;
        this.writes++;
        this.#disk = { ...next, savedAtMs: monotonicMs() };
        return true;
      },
    };
    const guard = percent < 100 ? new WithdrawalGuard(percent, silentLogger) : undefined;
    const state = new DesiredState(silentLogger, () => memory.noteChange(), guard);
    const memory: AgentStatePersister = new AgentStatePersister(file, TTL_MS, { state, guard });
    const monitor = new HealthMonitor((...report) => state.set(...report), silentLogger, memory);
    return {
      state,
      memory,
      monitor,
      heartbeats: new Heartbeats(),
      web: (): AgentService => state.services().get('web/a')!,
      async exit(exitMode: 'restart' | 'stop' | 'kill'): Promise<void> {
        isAlive = exitMode !== 'kill';
        await memory.close(exitMode === 'restart');
        monitor.close();
      },
    };
  }
}

function withCheck(probe: Probe, settings: Partial<Check> = {}): AgentService {
  return { ...web, checks: [{ ...CHECK_DEFAULTS, graceMs: 0, probe, ...settings }] };
}

const passingProbe: Probe = { text: 'probe', run: async () => {} };
const hangingProbe: Probe = { text: 'probe', run: () => new Promise(() => {}) };
const failingProbe: Probe = { text: 'probe', run: () => Promise.reject(new Error('HTTP 503')) };

describe('saved check state', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  /** Resolves with a host whose agent ran the check for a minute and then exited. */
  async function runOnce(probe: Probe, exitMode: 'restart' | 'stop' | 'kill'): Promise<Host> {
    const host = new Host();
    const agent = host.start();
    agent.monitor.set('group', [withCheck(probe, { rise: 3 })]);
    await advanceTime(60_000);
    await agent.exit(exitMode);
    return host;
  }

  it.each([
    ['restart', 1_000, passingProbe, { state: 'up' }],
    ['restart', 1_000, failingProbe, { state: 'failing', failures: [{ output: 'HTTP 503' }] }],
    ['restart', TTL_MS + 1, passingProbe, { state: 'starting' }],
    ['kill', 1_000, passingProbe, { state: 'starting' }],
    ['kill', 1_000, failingProbe, { state: 'failing' }],
    ['stop', 0, passingProbe, { state: 'starting' }],
  ] as const)('applies before the first result: %s, down for %i ms (%#)', async (exitMode, downMs, probe, expected) => {
    const host = await runOnce(probe, exitMode);
    await advanceTime(downMs);
    const agent = host.start();
    agent.monitor.set('group', [withCheck(hangingProbe, { rise: 3 })]);
    expect(agent.web()).toMatchObject(expected);
    await agent.exit('stop');
  });

  it.each([
    ['up', 'kill', passingProbe],
    ['failing', 'kill', failingProbe],
    ['starting', 'stop', passingProbe],
  ] as const)('is %s on the first result after a %s', async (state, exitMode, probe) => {
    const agent = (await runOnce(passingProbe, exitMode)).start();
    agent.monitor.set('group', [withCheck(probe, { rise: 3 })]);
    await advanceTime(0);
    expect(agent.web().state).toBe(state);
    await agent.exit('stop');
  });

  it.each([
    ['container', 'other', withCheck(hangingProbe, { rise: 3 })],
    ['address', 'group', { ...withCheck(hangingProbe, { rise: 3 }), ip: '10.0.0.2' }],
    ['check', 'group', withCheck({ ...hangingProbe, details: 'other' }, { rise: 3 })],
  ])('does not apply to a different %s', async (_, group, service) => {
    const agent = (await runOnce(passingProbe, 'restart')).start();
    agent.monitor.set(group, [service]);
    expect(agent.web()).toEqual({ ...service, state: 'starting' });
    await agent.exit('stop');
  });

  it('is not renewed by processes that never get a result', async () => {
    const host = await runOnce(passingProbe, 'restart');
    await host.start().exit('restart');
    for (let round = 0; round < 2; round++) {
      const agent = host.start();
      agent.monitor.set('group', [withCheck(hangingProbe, { rise: 3 })]);
      expect(agent.web().state).toBe('starting');
      await agent.exit('restart');
    }
  });

  it('is not written while nothing changes', async () => {
    const host = new Host();
    const agent = host.start();
    agent.monitor.set('group', [withCheck(passingProbe), { ...withCheck(failingProbe), id: 'b' }]);
    await advanceTime(5_000);
    const { writes } = host;
    await advanceTime(600_000);
    expect(host.writes).toBe(writes);
    await agent.exit('stop');
  });

  it('preserves the instances held by --max-withdrawn', async () => {
    const host = new Host();
    let probe = passingProbe;
    const services = ['a', 'b'].map((id) => ({ ...withCheck({ ...passingProbe, run: () => probe.run(0) }), id }));
    const states = ({ state }: { state: DesiredState }) =>
      [...state.services().values()].map((service) => service.state);
    const before = host.start(50);
    before.monitor.set('group', services);
    await advanceTime(1_000);
    expect(states(before)).toEqual(['up', 'up']);
    probe = failingProbe;
    await advanceTime(2_000);
    expect(states(before)).toEqual(['failing', 'up']);
    await before.exit('restart');
    const after = host.start(50);
    after.monitor.set('group', services.toReversed());
    expect(states(after)).toEqual(['up', 'failing']);
    await after.exit('stop');
  });

  it('keeps heartbeat deadlines and maintenance through any sequence of restarts, crashes and stops', async () => {
    const heartbeatTtlMs = 60_000;
    const step = fc.record({
      action: fc.constantFrom('pass', 'pass', 'fail', 'maintain', 'restart', 'kill', 'stop'),
      // Multiples of 7 s never land near a deadline.
      ms: fc.integer({ min: 1, max: 6 }).map((count) => count * 7_000),
    });
    const property = fc.property(fc.array(step, { maxLength: 15 }), async (steps) => {
      const host = new Host();
      const start = () => {
        const started = host.start();
        started.monitor.set('group', [withCheck(started.heartbeats.probe('web/a', heartbeatTtlMs), { fall: 1 })]);
        started.memory.dropUnclaimed();
        return started;
      };
      let agent = start();
      let deadlineMs = -1;
      let reason: string | undefined;
      for (const { action, ms } of steps) {
        const isExit = action === 'restart' || action === 'kill' || action === 'stop';
        if (action === 'pass') deadlineMs = monotonicMs() + heartbeatTtlMs;
        else if (action === 'fail' || action === 'stop') deadlineMs = -1;
        if (isExit) await agent.exit(action);
        else if (action === 'maintain') {
          reason = reason === undefined ? 'disk swap' : undefined;
          agent.state.setMaintenance('web/a', reason !== undefined, reason);
        } else agent.heartbeats.recordHeartbeat('web/a', action === 'fail' ? 'broken' : '');
        await advanceTime(ms);
        if (isExit) agent = start();
        await advanceTime(0);
        const health = monotonicMs() <= deadlineMs ? 'up' : 'failing';
        expect([agent.web().state, agent.web().reason]).toEqual([reason ? 'maintenance' : health, reason]);
      }
      await agent.exit('stop');
    });
    await fc.assert(property, { numRuns: scaleRuns(200) });
  });

  it('limits the number of services in maintenance', () => {
    const state = new DesiredState(silentLogger, () => {});
    state.restoreMaintenance(Array.from({ length: MAINTENANCE_ENTRIES_MAX }, (_, i) => [`gone/${i}`, ''] as const));
    state.set('group', [web]);
    state.setMaintenance('web/a', true);
    expect([state.maintenance.size, state.maintenance.has('gone/0')]).toEqual([MAINTENANCE_ENTRIES_MAX, false]);
  });
});

describe('the state file', () => {
  const state: AgentState = { maintenance: { 'web/a': 'disk swap' }, checks: { a: { health: 'up' } }, guard: {} };
  let directory: string;
  let path: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'roster-state-'));
    path = join(directory, STATE_FILE);
  });
  afterEach(() => rmSync(directory, { recursive: true, force: true }));

  it('is written only when the state changes', async () => {
    const file = new StateFile(directory, silentLogger);
    file.load();
    await file.save(EMPTY_STATE);
    expect(existsSync(path)).toBe(false);
    await file.save(state);
    const { ino } = statSync(path);
    const next = new StateFile(directory, silentLogger);
    expect(next.load()).toMatchObject(state);
    await next.save(state);
    expect(statSync(path).ino).toBe(ino);
  });

  it('restores only maintenance state after a reboot', async () => {
    await new StateFile(directory, silentLogger).save(state);
    writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), boot: 'earlier' }));
    const { maintenance, checks } = new StateFile(directory, silentLogger).load();
    expect({ maintenance, checks }).toEqual({ maintenance: state.maintenance, checks: {} });
  });

  it.each(['', '{"format":1', 'null', '{"format":2}'])(
    'logs one warning and is replaced if it contains %j',
    async (text) => {
      writeFileSync(path, text);
      const log = createRecordingLog();
      for (let starts = 0; starts < 2; starts++) {
        const file = new StateFile(directory, log);
        expect(file.load()).toMatchObject(EMPTY_STATE);
        await file.save(EMPTY_STATE);
      }
      expect(log.lines).toEqual([expect.stringMatching(/^warn cannot read the state file/)]);
    },
  );

  it('logs one warning while it is unwritable', async () => {
    const log = createRecordingLog();
    const file = new StateFile(directory, log);
    mkdirSync(`${path}.part`);
    expect([await file.save(state), await file.save(state)]).toEqual([false, false]);
    expect(log.lines).toEqual([expect.stringMatching(/^warn cannot write the state file/)]);
    rmSync(`${path}.part`, { recursive: true });
    expect(await file.save(state)).toBe(true);
  });
});
