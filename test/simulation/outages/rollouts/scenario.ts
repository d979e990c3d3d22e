/**
 * A single run: starts a group, interleaves changes and faults, ends the faults, and waits for the group to converge.
 */
import type { Prng } from '../../../../core/util/prng.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { DEFAULT_POLICY, parseParallelism, type RolloutPolicy } from '../../../../model/rollouts/policy.ts';
import { formatGroupPrefix, SECTIONS } from '../../../../model/rollouts/records.ts';
import { check } from '../../cluster/violation.ts';
import { Journal } from '../journal.ts';
import { nowMs } from '../platform/scheduler.ts';
import { Store } from '../system/store.ts';
import type { Task } from '../task.ts';
import { Checker } from './checker.ts';
import { CHANGES, FAULTS, HOST_FAULTS, RolloutContext, type RolloutEvent } from './events.ts';
import { ExecInstance } from './exec-instance.ts';
import { GROUP, isGood, PREFIX } from './instance.ts';
import { formatOverrideKey, Operator } from './operator.ts';
import { connectRenderers, RenderedInstance } from './rendered-instance.ts';

const EVENTS: Record<string, RolloutEvent> = { ...CHANGES, ...FAULTS };
/** Selects the renderer instead of `roster exec`. It publishes no reports here, so it cannot be a canary. */
const RENDERER = 'renderer';
const CANARY_EVENTS = ['canary', 'promote', 'abort'];

const WARM_UP_MS = 30_000;
const EVENT_PHASE_MS = 420_000;
const PAUSES_MS_MAX = [8_000, 25_000, 60_000];
/** Shorter than the default so that more deadlines expire during a run. */
const DEADLINE_MS = 45_000;
/** Long enough for leases to expire, deadlines to pass, and ten instances to restart one at a time. */
const SETTLE_MS = 480_000;
/** Includes the reporting delay. */
const QUIET_MS = 45_000;

export async function run(prng: Prng, task: Task, journal: Journal): Promise<void> {
  if (task.instances !== undefined) return measureRolloutRequests(task.instances, journal);
  const selected = task.faults ?? [
    ...Object.keys(EVENTS).filter(
      (name) => name === 'publish' || prng.int(5) < (name in CHANGES && name !== 'pause' ? 3 : 2),
    ),
    ...(prng.int(4) === 0 ? [RENDERER] : []),
  ];
  const isRendered = selected.includes(RENDERER);
  const names = selected.filter((name) => name !== RENDERER && !(isRendered && CANARY_EVENTS.includes(name)));
  const unknown = names.find((name) => !Object.hasOwn(EVENTS, name));
  if (unknown !== undefined) throw new Error(`unknown fault ${unknown}; use ${Object.keys(EVENTS).join(', ')}`);
  const maxParallel = parseParallelism(['25%', '2', '3'][prng.int(3)]!)!;
  const size = 2 + prng.int(7);
  const minAvailable = [undefined, undefined, 0, Math.min(2, size - 1), size - 1][prng.int(5)];
  const policy = { ...DEFAULT_POLICY, maxParallel, minAvailable, healthyDeadlineMs: DEADLINE_MS };
  journal.note('run', `${size} instances with ${JSON.stringify(policy)}; events: ${selected.join(', ')}`);

  const store = new Store();
  await store.start();
  const operator = new Operator(store);
  const checker = new Checker(store, operator, policy, isRendered ? [PREFIX.slice(0, -1), PREFIX] : [PREFIX]);
  const instances = Array.from(
    { length: size + 2 },
    (_, index) =>
      new (isRendered ? RenderedInstance : ExecInstance)(index + 1, policy, 500 + prng.int(4_000), checker, journal),
  );
  connectRenderers(instances.filter((instance) => instance instanceof RenderedInstance));
  const ending = new AbortController();
  const context = new RolloutContext({ store, operator, checker, instances, prng, journal, stopSignal: ending.signal });
  checker.instances = instances;
  await operator.publish(context.createValue('good'));
  for (const instance of instances.slice(0, size)) instance.boot(prng.int(2_000));
  setInterval(() => {
    checker.observe();
    checker.checkAborts();
  }, 500);
  await sleep(WARM_UP_MS);

  const pauseMsMax = context.pick(PAUSES_MS_MAX);
  const initialFaults = names.filter((name) => name in HOST_FAULTS && prng.int(2) === 0);
  const running = initialFaults.map((name) => EVENTS[name]!(context));
  await sleep(context.pick([100, 10_000, 40_000]));
  setTimeout(() => ending.abort(), EVENT_PHASE_MS);
  while (!ending.signal.aborted) {
    running.push(EVENTS[context.pick(names)]!(context));
    // Events must occur in quick succession to trigger races.
    await sleep(1 + prng.int(prng.int(4) === 0 ? 2_000 : pauseMsMax), ending.signal);
  }
  await Promise.all(running);
  context.note('all faults have ended');
  await checkFinalState(context, minAvailable);
}

async function checkFinalState(context: RolloutContext, minAvailable: number | undefined): Promise<void> {
  const { store, operator, checker, instances } = context.deps;
  const listEnabled = () => instances.filter(({ isEnabled }) => isEnabled);
  // Scale-downs can leave too few instances for any rollout, and a survivor waits for members that have vanished.
  for (const instance of instances)
    if (!instance.isEnabled && listEnabled().length <= (minAvailable ?? 1)) instance.boot();
  // The store may have just been restarted.
  await sleep(1_000);
  await operator.client.delete(formatOverrideKey(''), { prefix: true });
  const converge = async (isDone: () => Promise<boolean>, state: string): Promise<void> => {
    await sleep(QUIET_MS);
    for (const endMs = nowMs() + SETTLE_MS; !(await isDone()); await sleep(5_000)) {
      const names = checker.listLaggingInstances().map(({ name, value }) => `${name} (${value})`);
      check(nowMs() < endMs, 'convergence', () => `${state}; these instances are behind: ${names.join(', ')}`);
    }
  };
  const isHalted = async () => (await operator.readHalts()).length > 0;
  const isUpdated = () => checker.listLaggingInstances().length === 0;
  const isBlocked = async () => {
    const serving = instances.filter(
      ({ name, servingSinceMs }) => servingSinceMs !== undefined && !operator.isDrained(name),
    );
    return serving.length <= (minAvailable ?? 1) && (await operator.isBlocked());
  };
  // An instance does not retry a canary that it failed on; it reports a rejection instead.
  await converge(
    async () => isUpdated() || (await isHalted()) || (await operator.isRejected()) || (await isBlocked()),
    'no halt is reported',
  );

  // A newer change must clear any halt, and one broken or drained host must block no group that can spare it.
  const fault = listEnabled().length > 1 ? context.pick(['broken', 'drained', 'none']) : 'none';
  await operator.endCanary(false);
  await operator.resume();
  checker.noteChange();
  await sleep(2 * DEADLINE_MS + QUIET_MS);
  // A host that breaks in its turn halts the rollout.
  const turns = formatGroupPrefix({ prefix: PREFIX, group: GROUP }) + SECTIONS.turns;
  for (const endMs = nowMs() + SETTLE_MS; store.count(turns) > 0 && nowMs() < endMs;) await sleep(QUIET_MS);
  const faulty = listEnabled()[0]!;
  const previous = faulty.value ?? '';
  if (fault === 'broken') faulty.setBroken(true);
  if (fault === 'drained') await operator.client.put(formatOverrideKey(faulty.name), '{"state":"draining"}');
  await sleep(1_000);
  await operator.publish(context.createValue('good'));
  checker.noteChange();
  context.note(`publish the final value; fault of ${faulty.name}: ${fault}`);
  await converge(async () => isUpdated() || (await isBlocked()), 'a good change has not arrived');
  await checker.checkRows();
  faulty.setBroken(false);
  await operator.client.delete(formatOverrideKey(faulty.name));
  context.note(`repair ${faulty.name}`);
  await converge(async () => isUpdated(), 'enough instances are serving');
  if (context.pick([true, false, false])) {
    // A dependency fails for longer than every deadline, and then accepts only a value that was published meanwhile.
    await sleep(QUIET_MS);
    for (const instance of listEnabled()) instance.setBroken(true);
    await sleep(QUIET_MS);
    await operator.publish(context.createValue('good'));
    checker.noteChange();
    context.note('publish a value during an outage');
    await sleep(context.pick([1, 6]) * DEADLINE_MS);
    for (const instance of listEnabled()) instance.repairWith(operator.values[0]!);
    await converge(async () => isUpdated(), 'the cure has not arrived');
    for (const instance of instances) instance.setBroken(false);
  } else if (isGood(previous) && context.pick([true, false])) {
    await sleep(QUIET_MS);
    await operator.publish(previous);
    checker.noteChange();
    context.note(`return to ${previous}`);
    await converge(async () => isUpdated(), 'the previous value has not returned');
  }
  await sleep(QUIET_MS);
  const error = await operator.wait(SETTLE_MS);
  check(error === undefined, 'convergence', () => `--wait fails at the end: ${error}`);
  // Their expiry would count as a write.
  await operator.client.delete(formatGroupPrefix({ prefix: PREFIX, group: GROUP }) + SECTIONS.crashes, {
    prefix: true,
  });
  await checkIdle(store);
  checker.checkPromotion();
}

async function checkIdle(store: Store): Promise<void> {
  await sleep(QUIET_MS);
  const { revision } = store;
  await sleep(QUIET_MS);
  check(store.revision === revision, 'idle', () => `an idle group has made ${store.revision - revision} writes`);
}

/** Counts every request from a change until `--wait` returns, with the default policy. */
async function measureRolloutRequests(size: number, journal: Journal): Promise<void> {
  const policy: RolloutPolicy = DEFAULT_POLICY;
  const store = new Store();
  await store.start();
  const operator = new Operator(store);
  await operator.publish('good-1');
  const observer = { onRestart() {}, onStart() {} };
  const instances = Array.from(
    { length: size },
    (_, index) => new ExecInstance(index + 1, policy, 3_000, observer, new Journal()),
  );
  for (const [index, instance] of instances.entries()) instance.boot((index * 10_000) / size);
  await sleep(WARM_UP_MS + 10_000);
  const [startMs, { requestCount }] = [nowMs(), store];
  await operator.publish('good-2');
  const error = await operator.wait(SETTLE_MS);
  const isComplete = error === undefined && instances.every(({ value }) => value === 'good-2');
  check(isComplete, 'convergence', () => `the rollout has failed: ${error}`);
  journal.note(
    'run',
    `${size} instances: ${store.requestCount - requestCount} requests in ${Math.round((nowMs() - startMs) / 1_000)} s`,
  );
  await checkIdle(store);
}
