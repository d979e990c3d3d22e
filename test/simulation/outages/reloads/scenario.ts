/** A single run: starts the renderers, mixes changes with faults, waits, and then corrects everything. */
import type { Prng } from '../../../../core/util/prng.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import type { Journal } from '../journal.ts';
import { nowMs } from '../platform/scheduler.ts';
import { Store } from '../system/store.ts';
import type { Task } from '../task.ts';
import { Checker, PROGRESS_MS } from './checker.ts';
import { EVENTS, type ReloadContext } from './events.ts';
import { connectHosts, Host, RESTART_MS_MAX } from './host.ts';
import { createLayout, FEATURES, pick, SINGLE_ITEM } from './layout.ts';
import { Operator } from './operator.ts';

const WARM_UP_MS = 60_000;
const EVENT_COUNT = 20;
const PAUSES_MS_MAX = [300, 5_000, 90_000];
const OBSERVE_INTERVAL_MS = { faults: 500, quiet: 5_000 };
/** Long enough for five retries of a rejected change. */
const RETRY_PHASE_MS = 1_800_000;
const IDLE_MS = 130_000;

export async function run(prng: Prng, task: Task, journal: Journal): Promise<void> {
  const known = [...Object.keys(EVENTS), ...FEATURES];
  const names =
    task.faults ?? known.filter((name) => name === 'goodKeys' || prng.int(name === 'no_rollback' ? 10 : 2) === 0);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`unknown fault or feature ${unknown}; use ${known.join(', ')}`);
  const resources = createLayout(
    prng,
    FEATURES.filter((feature) => names.includes(feature)),
  );
  journal.note('run', names.join(', '));
  for (const resource of resources) journal.note('run', JSON.stringify(resource));

  await new Store().start();
  const size = resources.some(({ takesTurns }) => takesTurns) ? 2 : 1;
  const hosts = Array.from({ length: size }, (_, index) => new Host(index + 1, resources, prng, journal));
  const operator = new Operator(resources, hosts, journal);
  const context = { resources, hosts, operator, prng, journal };
  connectHosts(hosts);
  await correctEverything(context);
  for (const host of hosts) host.start(prng.int(1_000));
  const checkers = hosts.flatMap((host) => host.services.map((service) => new Checker(service, host, hosts, operator)));
  const observe = () => {
    for (const checker of checkers) checker.observe();
  };
  const observer = setInterval(observe, OBSERVE_INTERVAL_MS.faults);
  await sleep(WARM_UP_MS);

  const events = names.filter((name) => Object.hasOwn(EVENTS, name));
  const running: unknown[] = [];
  for (let count = 0; count < EVENT_COUNT; count++) {
    running.push(EVENTS[pick(prng, events)]!(context));
    await sleep(1 + prng.int(pick(prng, PAUSES_MS_MAX)));
  }
  await Promise.all(running);
  for (const host of hosts) host.stepsUntilKill = Number.POSITIVE_INFINITY;
  journal.note('run', 'all faults have ended');
  await sleep(RESTART_MS_MAX);
  clearInterval(observer);
  setInterval(observe, OBSERVE_INTERVAL_MS.quiet);
  await settle(checkers, RETRY_PHASE_MS);
  await correctEverything(context);
  await settle(checkers, IDLE_MS);
  for (const checker of checkers) checker.checkRunning();
}

/** Gives every valid change time to load, and then counts the reloads for `durationMs`. */
async function settle(checkers: readonly Checker[], durationMs: number): Promise<void> {
  await sleep(PROGRESS_MS);
  const sinceMs = nowMs();
  await sleep(durationMs);
  for (const checker of checkers) checker.checkRetries(sinceMs);
}

async function correctEverything({ resources, operator }: ReloadContext): Promise<void> {
  for (const resource of resources) operator.editTemplate(resource, 'good');
  await operator.changeKeys(
    resources.flatMap((resource) =>
      [...new Set([SINGLE_ITEM, ...operator.desired.get(resource)!.items.keys()])].map(
        (item) => ({ resource, item, quality: 'good' }) as const,
      ),
    ),
  );
}
