/** Compares the list, watch and join logic against a naive model, under random changes and faults in virtual time. */
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { sleep } from '../../../../lib/async/wait.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import type { AgentService } from '../../../../registrator/service/service.ts';
import {
  ApiError,
  type KubeQuery,
  type KubernetesApi,
  type KubeWatchEvent,
} from '../../../../registrator/sources/kubernetes/api/client.ts';
import {
  type ApiObject,
  formatObjectKey,
  listAll,
  NODES,
  OBJECTS_MAX,
  SERVICE_LABEL,
  SERVICES,
  SLICES,
} from '../../../../registrator/sources/kubernetes/api/resources.ts';
import { KubernetesSource } from '../../../../registrator/sources/kubernetes/source.ts';
import { scaleRuns } from '../../../support/tier.ts';

/** Serves one object per page. */
class ModelApi implements KubernetesApi {
  readonly failing = new Set<string>();
  readonly #history: { path: string; type: string; object: ApiObject }[] = [];
  #compactedVersion = 0;
  pageMs = 100;

  write(path: string, object: ApiObject & Record<string, unknown>, isDeleted: boolean): void {
    const metadata = { ...object.metadata, resourceVersion: String(this.#history.length + 1) };
    this.#history.push({ path, type: isDeleted ? 'DELETED' : 'MODIFIED', object: { ...object, metadata } });
  }

  compact(): void {
    this.#compactedVersion = this.#history.length;
  }

  async get(path: string, query: KubeQuery, signal: AbortSignal): Promise<unknown> {
    const [version = this.#history.length, index = 0] = query.continue?.split(':').map(Number) ?? [];
    await sleep(this.pageMs, signal);
    this.#check(path, version, signal);
    const events = this.#history.slice(0, version).filter((event) => event.path === path);
    const latest = new Map(events.map((event) => [formatObjectKey(event.object), event]));
    const items = [...latest.values()].flatMap(({ type, object }) => (type === 'DELETED' ? [] : object));
    const next = index + 1 < items.length ? `${version}:${index + 1}` : '';
    return {
      metadata: { uid: 'u', resourceVersion: String(version), continue: next },
      items: items.slice(index, index + 1),
    };
  }

  async *watch(path: string, from: string, signal: AbortSignal): AsyncGenerator<KubeWatchEvent> {
    let version = Number(from);
    for (let round = 0; round < 5; round++) {
      await sleep(1_000, signal);
      this.#check(path, version, signal);
      const events = this.#history.slice(version);
      version += events.length;
      yield* events.filter((event) => event.path === path);
    }
    yield { type: 'BOOKMARK', object: { metadata: { resourceVersion: String(version) } } };
  }

  #check(path: string, version: number, signal: AbortSignal): void {
    if (signal.aborted || this.failing.has(path)) throw new ApiError('connection reset');
    if (version < this.#compactedVersion) throw new ApiError('too old', 410);
  }
}

const STATES = ['up', 'draining', 'failing'] as const;
const CONDITIONS = { up: {}, draining: { ready: true, terminating: true }, failing: { ready: false } };
const serviceRef = { namespace: fc.constantFrom('a', 'b'), service: fc.constantFrom('x', 'y') };
const common = { isDeleted: fc.constantFrom(false, false, false, true) };
const change = fc.oneof(
  fc.record({
    kind: fc.constant('service'),
    ...common,
    ...serviceRef,
    mode: fc.constantFrom('pod', 'node-port', 'off'),
  }),
  fc.record({
    kind: fc.constant('slice'),
    ...common,
    ...serviceRef,
    slice: fc.nat(2),
    pods: fc.array(fc.record({ pod: fc.nat(3), state: fc.constantFrom(...STATES) }), { maxLength: 4 }),
  }),
  fc.record({ kind: fc.constant('node'), ...common, node: fc.nat(1), ip: fc.constantFrom('10.0.0.1', '10.0.0.2') }),
);
type Change = typeof change extends fc.Arbitrary<infer T> ? T : never;
const fault = fc.constantFrom('compact', 'resync', SERVICES.path, SLICES.path, NODES.path);

function toObject(step: Change): [string, ApiObject & Record<string, unknown>] {
  if (step.kind === 'node') {
    return [
      NODES.path,
      { metadata: { name: `n${step.node}` }, status: { addresses: [{ type: 'InternalIP', address: step.ip }] } },
    ];
  }
  const { namespace, service } = step;
  if (step.kind === 'service') {
    const annotations = { 'roster.register': String(step.mode !== 'off'), 'roster.address': step.mode };
    return [
      SERVICES.path,
      { metadata: { namespace, name: service, annotations }, spec: { ports: [{ port: 80, nodePort: 30080 }] } },
    ];
  }
  const metadata = { namespace, name: `s${step.slice}`, labels: { [SERVICE_LABEL]: service } };
  const endpoints = step.pods.map(({ pod, state }) => ({
    addresses: [`10.1.0.${pod}`],
    nodeName: `n${pod % 2}`,
    conditions: CONDITIONS[state],
  }));
  return [SLICES.path, { metadata, addressType: 'IPv4', ports: [{ port: 8080 }], endpoints }];
}

function computeExpectedInstances(objects: readonly Change[]): string[] {
  const lines = new Map<string, string>();
  const nodes = objects.filter((object) => object.kind === 'node');
  const slices = objects.filter((object) => object.kind === 'slice');
  for (const { namespace, service, mode } of objects.filter((object) => object.kind === 'service')) {
    const pods = slices
      .filter((slice) => slice.namespace === namespace && slice.service === service)
      .flatMap((slice) => slice.pods);
    for (const { pod, state } of pods.toSorted((a, b) => STATES.indexOf(b.state) - STATES.indexOf(a.state))) {
      const node = nodes.find((candidate) => candidate.node === pod % 2);
      const stem = `east:${namespace}.${service}`;
      if (mode === 'pod') lines.set(`${stem}.10.1.0.${pod}:80`, `10.1.0.${pod}:8080 ${state}`);
      if (mode === 'node-port' && node) lines.set(`${stem}.n${node.node}:80`, `${node.ip}:30080 ${state}`);
    }
  }
  return [...lines].map((line) => line.join(' ')).sort();
}

class SourceHarness {
  readonly api = new ModelApi();
  readonly source = new KubernetesSource(
    this.api,
    { cluster: 'east', address: 'pod', suffix: 'auto', tags: [] },
    silentLogger,
  );
  readonly #objects = new Map<string, Change>();
  readonly #groups = new Map<string, readonly AgentService[]>();
  reportCount = 0;
  instancesAtReady: string[] | undefined;

  constructor(initial: readonly Change[]) {
    for (const step of initial) this.apply(step);
    this.source.start({
      set: (group, services) => {
        this.reportCount++;
        this.#groups.set(group, services);
      },
      ready: () => {
        this.instancesAtReady = this.actualInstances;
      },
      setHostChecks() {},
    });
  }

  get actualInstances(): string[] {
    return [...this.#groups.values()]
      .flat()
      .map(({ id, ip, port, state }) => `${id} ${ip}:${port} ${state}`)
      .sort();
  }

  get expected(): string[] {
    return computeExpectedInstances([...this.#objects.values()].filter(({ isDeleted }) => !isDeleted));
  }

  get objects(): Change[] {
    return [...this.#objects.values()];
  }

  apply(step: Change | string): void {
    if (step === 'compact') this.api.compact();
    else if (step === 'resync') void this.source.resync();
    else if (typeof step !== 'string') {
      const [path, object] = toObject(step);
      this.#objects.set(path + formatObjectKey(object), step);
      this.api.write(path, object, step.isDeleted);
    } else if (!this.api.failing.delete(step)) this.api.failing.add(step);
  }

  /** Applies the steps, clears all faults, and lets the source catch up. */
  async runSteps(steps: readonly (readonly [Change | string, number])[]): Promise<void> {
    for (const [step, pauseMs] of steps) {
      this.apply(step);
      await vi.advanceTimersByTimeAsync(pauseMs);
    }
    this.api.failing.clear();
    await vi.advanceTimersByTimeAsync(10_000);
  }
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it('has a complete list once ready, converges after any changes and faults, and reports no changes for faults alone', async () => {
  const timed = <T>(step: fc.Arbitrary<T>) => fc.array(fc.tuple(step, fc.nat(700)), { maxLength: 25, size: 'max' });
  const property = fc.property(
    fc.array(change, { minLength: 10 }),
    timed(fault),
    timed(fc.oneof(change, fault)),
    async (initial, faults, steps) => {
      const harness = new SourceHarness(initial);
      try {
        await harness.runSteps(faults);
        expect(harness.instancesAtReady).toEqual(harness.expected);
        const before = { digest: harness.source.digest, lines: harness.actualInstances.join() };
        await harness.runSteps(steps);
        if (harness.actualInstances.join() !== before.lines) expect(harness.source.digest).not.toBe(before.digest);
        expect(harness.actualInstances).toEqual(harness.expected);
        const { reportCount } = harness;
        await harness.runSteps(faults);
        expect([harness.reportCount, harness.source.freshness.state]).toEqual([reportCount, 'current']);
      } finally {
        await harness.source.close();
      }
    },
  );
  await fc.assert(property, { numRuns: scaleRuns(150) });
});

it('has the same digest as a replica that started later', async () => {
  const changes = fc.array(change, { minLength: 10 });
  const property = fc.property(changes, changes, async (initial, later) => {
    const first = new SourceHarness(initial);
    await first.runSteps(later.map((step) => [step, 700]));
    const second = new SourceHarness(first.objects.toReversed());
    expect(second.source.digest).toBeUndefined();
    await second.runSteps([]);
    await Promise.all([first.source.close(), second.source.close()]);
    expect(second.source.digest).toBe(first.source.digest);
  });
  await fc.assert(property, { numRuns: scaleRuns(50) });
});

it('distinguishes a slow resync from a stalled resync', async () => {
  const harness = new SourceHarness(
    Array.from({ length: 9 }, (_, node) => ({ kind: 'node', node, ip: '10.0.0.1', isDeleted: false })),
  );
  await harness.runSteps([]);
  harness.api.pageMs = 4_000;
  await harness.runSteps([['resync', 10_000]]);
  expect(harness.source).toMatchObject({ freshness: { state: 'stale' }, isResyncing: true });
  harness.api.pageMs = 60_000;
  await vi.advanceTimersByTimeAsync(15_000);
  expect(harness.source.isResyncing).toBe(false);
  await harness.source.close();
});

it('rejects a response that is not a list or has too many objects', async () => {
  const list = (page: object) =>
    listAll(Object.assign(new ModelApi(), { get: async () => page }), NODES, new AbortController().signal);
  await expect(list({})).rejects.toThrow('did not return a list');
  const items = Array.from({ length: OBJECTS_MAX + 1 }, (_, n) => ({ metadata: { name: `n${n}` } }));
  await expect(list({ metadata: { resourceVersion: '1' }, items })).rejects.toThrow('more than 200000 objects');
});

it('reports a misconfigured Service while it is the leader, until the Service is fixed or deleted', async () => {
  const harness = new SourceHarness([]);
  const write = async (register: string, isDeleted = false): Promise<void> => {
    const metadata = { namespace: 'a', name: 'x', annotations: { 'roster.register': register } };
    harness.api.write(SERVICES.path, { metadata, spec: { ports: [{ port: 80 }] } }, isDeleted);
    await vi.advanceTimersByTimeAsync(5_000);
  };
  for (const isDeleted of [false, true]) {
    await write('ture');
    expect(harness.source.problems).toEqual([
      { subject: 'Kubernetes Service a/x', reason: expect.stringContaining('"true" or "false"'), services: ['x'] },
    ]);
    await write(isDeleted ? 'ture' : 'true', isDeleted);
    expect(harness.source.problems).toEqual([]);
  }
  await write('ture');
  harness.source.isLeader = () => false;
  expect(harness.source.problems).toEqual([]);
  await harness.source.close();
});
