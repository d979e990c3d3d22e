/** The commands of a script. README.md lists them. */
import { sleep } from '../../../../lib/async/wait.ts';
import { nowMs } from '../platform/scheduler.ts';
import { type Instance, PREFIX } from '../rollouts/instance.ts';
import { formatOverrideKey } from '../rollouts/operator.ts';
import { runConfigCommand } from './rosterctl.ts';
import { describeStatus } from './status.ts';
import { requireChoice, requireDuration, type World } from './world.ts';

type ScriptCommand = (world: World, args: readonly string[]) => void | Promise<void>;

const POLL_MS = 100;
const WAIT_MS_MAX = 3_600_000;
/** Longer than a turn and its probation. */
const SETTLE_MS = 90_000;
const RESTORE_BUMP = 1_000_000_000;

/** A bare value sets the key `value`. */
function parseAssignment(text = ''): [name: string, value: string] {
  const [, name = 'value', value = ''] = /^(?:([^=]+)=)?(.*)$/.exec(text)!;
  return [name, value];
}

async function waitUntil(isDone: () => boolean): Promise<void> {
  for (const endMs = nowMs() + WAIT_MS_MAX; !isDone(); await sleep(POLL_MS))
    if (nowMs() >= endMs) throw new Error('this has not happened within an hour');
}

/** Traces only failures and the result of `--wait`. The message goes to the timeline, because its wording may change. */
async function runConfig({ trace, journal }: World, name: string, args: readonly string[]): Promise<void> {
  const { code, stdout, error } = await runConfigCommand([name, PREFIX, ...args], 'json');
  if (error !== undefined) journal.note('rosterctl', error);
  const { rollout } = JSON.parse(stdout.at(-1) ?? '{}');
  if (rollout !== undefined) trace.add(`${name} --wait: ${rollout}, exit code ${code}`);
  else if (code !== 0) trace.add(`${name} fails with exit code ${code}`);
}

function publish(world: World, args: readonly string[]): Promise<void> {
  const [first, ...rest] = args;
  return runConfig(world, 'publish', [parseAssignment(first).join('='), ...rest]);
}

const forEachHost =
  (apply: (instance: Instance, world: World) => unknown): ScriptCommand =>
  async (world, [names]) => {
    await Promise.all(world.select(names).map(async (instance) => apply(instance, world)));
  };

function start(instance: Instance, { trace }: World): void {
  if (instance.isEnabled) throw new Error(`${instance.name} is already running`);
  trace.forget(instance);
  instance.boot();
}

const CONFIG_COMMANDS = ['rollback', 'promote', 'abort', 'pause', 'resume', 'restart'];

export const COMMANDS: Record<string, ScriptCommand> = {
  hosts(world, [count, kind, ...options]) {
    if (!(Number(count) > 0)) throw new Error(`expected a number of hosts, not ${count}`);
    for (let i = 0; i < Number(count); i++) world.addHost(kind, new Map(options.map(parseAssignment)));
  },
  async given(world, args) {
    await publish(world, args);
    for (const instance of world.instances) start(instance, world);
    await waitUntil(() => world.instances.every(({ servingSinceMs }) => servingSinceMs !== undefined));
    await sleep(SETTLE_MS);
    world.trace.take();
  },

  wait: (_, [duration]) => sleep(requireDuration(duration)),
  until({ trace }, words) {
    const { length } = trace;
    return waitUntil(() => trace.includes(words.join(' '), length));
  },
  times: ({ trace }, [unit]) => trace.showTimes(requireDuration(unit)),
  async status(world) {
    for (const line of await describeStatus(world)) world.trace.add(line);
  },

  publish,
  ...Object.fromEntries(
    CONFIG_COMMANDS.map((name): [string, ScriptCommand] => [name, (world, args) => runConfig(world, name, args)]),
  ),
  async put({ client }, [assignment]) {
    const [name, value] = parseAssignment(assignment);
    await client.put(PREFIX + name, value);
  },
  async rewrite({ client, store }, [name = 'value']) {
    await client.put(PREFIX + name, store.get(PREFIX + name)!);
  },
  drain: forEachHost(({ name }, { client }) => client.put(formatOverrideKey(name), '{"state":"draining"}')),
  undrain: forEachHost(({ name }, { client }) => client.delete(formatOverrideKey(name))),
  template(world, [names, text = '']) {
    for (const renderer of world.selectRenderers(names)) renderer.editTemplate(text);
  },
  local(world, [names, assignment]) {
    for (const renderer of world.selectRenderers(names)) renderer.setLocalValue(...parseAssignment(assignment));
  },

  start: forEachHost(start),
  stop: forEachHost((instance) => {
    instance.stop();
    return waitUntil(() => !instance.isEnabled);
  }),
  kill: forEachHost((instance) => instance.killWrapper()),
  lose: forEachHost((instance) => instance.kill()),
  break: forEachHost((instance) => instance.setBroken(true)),
  repair: forEachHost((instance) => instance.setBroken(false)),
  dependency(world, [state, ...values]) {
    const kind = requireChoice(state, ['up', 'down', 'accepts']);
    world.setDependency((value) => kind === 'up' || (kind === 'accepts' && values.includes(value)));
  },

  partition: forEachHost(({ ip }, { partitioned }) => partitioned.add(ip)),
  heal: forEachHost(({ ip }, { partitioned }) => partitioned.delete(ip)),
  store: ({ store }, [state]) => (requireChoice(state, ['up', 'down']) === 'up' ? store.start() : store.kill()),
  async compact({ client, store }) {
    await client.put('/unrelated', '');
    await client.compact(store.revision);
  },
  async backup(world) {
    world.backup = await world.store.backUp();
  },
  async restore({ store, backup }, [flag]) {
    if (backup === undefined) throw new Error('there is no backup');
    const isBumped = flag !== undefined && requireChoice(flag, ['--bump-revision']);
    store.kill();
    store.restore(backup, isBumped ? RESTORE_BUMP : 0);
    await store.start();
  },
};
