/** The store and the hosts of one script. */
import { Client } from '../../../../client/etcd/client.ts';
import { parseDuration } from '../../../../lib/flags/duration.ts';
import { DEFAULT_POLICY, parseParallelism, type RolloutPolicy } from '../../../../model/rollouts/policy.ts';
import type { Journal } from '../journal.ts';
import { fixLatency, partition } from '../platform/network.ts';
import { ExecInstance } from '../rollouts/exec-instance.ts';
import { type Instance, PREFIX } from '../rollouts/instance.ts';
import { connectRenderers, RenderedInstance, type RendererSettings } from '../rollouts/rendered-instance.ts';
import { type Backup, ENDPOINTS, STORE_HOST, Store } from '../system/store.ts';
import { ReloadedInstance } from './reloaded-instance.ts';
import { Trace } from './trace.ts';

const KINDS = { exec: ExecInstance, exec_cmd: RenderedInstance, reload_cmd: ReloadedInstance };
const DEFAULT_STARTUP_MS = 2_000;
/** Each host is this much slower than the one before, so the lowest number wins every race. */
const [LATENCY_STEP_MS, STARTUP_STEP_MS] = [5, 100];

export function requireDuration(text: string | undefined): number {
  const ms = parseDuration(text ?? '');
  if (ms === undefined) throw new Error(`expected a duration such as 30s, not ${text}`);
  return ms;
}

export function requireChoice<const T extends string>(text: string | undefined, choices: readonly T[]): T {
  const choice = choices.find((candidate) => candidate === text);
  if (choice === undefined) throw new Error(`expected ${choices.join(' or ')}, not ${text}`);
  return choice;
}

export class World {
  readonly store = new Store();
  readonly client = new Client({ endpoints: ENDPOINTS, author: 'operator' });
  readonly trace = new Trace();
  readonly journal: Journal;
  readonly instances: Instance[] = [];
  /** The addresses of the hosts that cannot reach the store. */
  readonly partitioned = new Set<string>();
  backup: Backup | undefined;
  #dependency = (_value: string): boolean => true;

  constructor(journal: Journal) {
    this.journal = journal;
    partition((a, b) => this.partitioned.has(a) && b === STORE_HOST);
  }

  addHost(kind: string | undefined, options: ReadonlyMap<string, string>): void {
    const number = this.instances.length + 1;
    const { policy, startupMs, settings } = parseHostOptions(options);
    const Kind = KINDS[requireChoice(kind, ['exec', 'exec_cmd', 'reload_cmd'])];
    const instance = new Kind(number, policy, startupMs + number * STARTUP_STEP_MS, this.trace, this.journal, settings);
    instance.setDependency((value) => this.#dependency(value));
    fixLatency(instance.ip, number ** 2 * LATENCY_STEP_MS);
    this.instances.push(instance);
    connectRenderers(this.instances.filter((each) => each instanceof RenderedInstance));
  }

  /** `names` is `all`, or names separated by commas. */
  select(names: string | undefined): Instance[] {
    if (names === 'all') return this.instances;
    return (names ?? '').split(',').map((name) => {
      const instance = this.instances.find((candidate) => candidate.name === name);
      if (instance === undefined) throw new Error(`there is no host "${name}"`);
      return instance;
    });
  }

  selectRenderers(names: string | undefined): RenderedInstance[] {
    return this.select(names).map((instance) => {
      if (!(instance instanceof RenderedInstance)) throw new Error(`${instance.name} has no renderer`);
      return instance;
    });
  }

  setDependency(accepts: (value: string) => boolean): void {
    this.#dependency = accepts;
    for (const instance of this.instances) instance.setDependency(accepts);
  }
}

function parseHostOptions(options: ReadonlyMap<string, string>): {
  policy: RolloutPolicy;
  startupMs: number;
  settings: RendererSettings;
} {
  const unread = new Set(options.keys());
  const read = <T>(name: string, parse: (text: string) => T): T | undefined =>
    unread.delete(name) ? parse(options.get(name)!) : undefined;
  const readSwitch = (name: string) => read(name, (text) => requireChoice(text, ['yes', 'no']) === 'yes');
  const maxParallel = read('max-parallel', (text) => parseParallelism(text) ?? requireChoice(text, ['unset']));
  const settings: RendererSettings = {
    prefix: PREFIX + (read('reads', String) ?? ''),
    hasCheck: readSwitch('check') ?? true,
    hasManager: readSwitch('manager') ?? true,
    hasSnapshot: readSwitch('snapshot') ?? false,
    exitsInOutage: read('in-outage', (text) => requireChoice(text, ['exit', 'unhealthy'])) === 'exit',
    setsMaxParallel: maxParallel !== 'unset',
    publishes: true,
    backend: read('backend', (text) => requireChoice(text, ['file', 'env'])),
  };
  const policy = {
    maxParallel: typeof maxParallel === 'object' ? maxParallel : DEFAULT_POLICY.maxParallel,
    minAvailable: read('min-available', Number),
    minHealthyMs: read('min-healthy', requireDuration) ?? DEFAULT_POLICY.minHealthyMs,
    healthyDeadlineMs: read('deadline', requireDuration) ?? DEFAULT_POLICY.healthyDeadlineMs,
    healthCheck: settings.hasCheck ? 'the health check' : undefined,
  };
  const startupMs = read('startup', requireDuration) ?? DEFAULT_STARTUP_MS;
  if (unread.size > 0) throw new Error(`unknown option ${[...unread].join(', ')}`);
  return { policy, startupMs, settings };
}
