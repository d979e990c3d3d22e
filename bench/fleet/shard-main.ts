/** Worker process that runs a subset of the fleet's hosts and takes commands from `shards.ts`. */

import { readFileSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { prepareJoin } from '../../client/enrollment/join.ts';
import type { ClientOptions } from '../../client/etcd/client.ts';
import { monotonicMs } from '../../lib/host/boot.ts';
import { silentLogger } from '../../lib/log/log.ts';
import { AGENT_ENDPOINTS, resolveCertificateFiles } from './cluster.ts';
import { type FleetHost, startHost } from './host.ts';
import { type FleetPlan, formatHostname, PASSWORD, resolveJoinFile, resolveStateDir, resolveUsername } from './plan.ts';

const AGENTS_PER_PROGRESS_LOG = 200;

const { plan, indexes } = JSON.parse(process.argv[2]!) as { plan: FleetPlan; indexes: number[] };
const files = resolveCertificateFiles(plan, 'agent');
const identity = plan.auth === 'certificate' && { cert: readFileSync(files.cert), key: readFileSync(files.key) };
const tls = { ca: readFileSync(files.ca), ...identity };
const hosts = new Map<number, FleetHost>();
const warnings = new Map<string, number>();
const loopDelay = monitorEventLoopDelay({ resolution: 100 });
loopDelay.enable();
let pendingChange: { readonly weight: number; readonly hosts: Set<number>; resolve(atMs: number): void } | undefined;
let changeArrivalTime: Promise<number> = Promise.resolve(0);

function warn({ reason = '' }: { reason?: string }, message: string): void {
  const text = `${message}: ${reason.replace(/[\d.]+/g, 'N')}`;
  warnings.set(text, (warnings.get(text) ?? 0) + 1);
}

const log = { ...silentLogger, warn, error: warn };

function chooseConnection(index: number): ClientOptions {
  if (plan.auth === 'token') {
    const files = { joinFile: resolveJoinFile(plan), stateDir: resolveStateDir(plan, index) };
    return { ...prepareJoin({ ...files, node: formatHostname(index), program: 'agent', log }), waitsForToken: true };
  }
  const credentials = !identity && { user: resolveUsername(plan, index), password: PASSWORD };
  return { endpoints: AGENT_ENDPOINTS, tls, ...credentials };
}

async function start(index: number): Promise<FleetHost> {
  const host = await startHost(plan, index, {
    connection: chooseConnection(index),
    log,
    onWeight(weight) {
      if (weight === pendingChange?.weight && pendingChange.hosts.delete(index) && pendingChange.hosts.size === 0)
        pendingChange.resolve(monotonicMs());
    },
  });
  hosts.set(index, host);
  return host;
}

const commands = {
  /** Starts this shard's hosts, restarting any that are already running. */
  async start(concurrency: number): Promise<void> {
    const queue = [...indexes];
    const work = async (): Promise<void> => {
      for (let index = queue.shift(); index !== undefined; index = queue.shift()) {
        await hosts.get(index)?.stop();
        await (await start(index)).ready;
        if (index % AGENTS_PER_PROGRESS_LOG === AGENTS_PER_PROGRESS_LOG - 1)
          console.error(`  agent ${index + 1} is ready`);
      }
    };
    const workers: Promise<void>[] = [];
    // Hundreds of starts in one event loop tick would stall this process for longer than a TTL, which would not happen
    // on a real host.
    for (; workers.length < concurrency; await nextTurn()) workers.push(work());
    await Promise.all(workers);
  },
  countUnsettled: (sinceMs: number): number => indexes.filter((index) => !hosts.get(index)?.isSettled(sinceMs)).length,
  expectWeight(weight: number): void {
    changeArrivalTime = new Promise((resolve) => {
      pendingChange = { weight, hosts: new Set(indexes), resolve };
    });
  },
  /** Resolves with the time at which the last host saw the expected weight. */
  setWeight(weight: number): Promise<number> {
    hosts.get(0)?.setWeight(weight);
    return changeArrivalTime;
  },
  /** The longest since the last call. All of this process's hosts stall together, which real hosts do not. */
  takeStallMs(): number {
    const stallMs = loopDelay.max / 1e6;
    loopDelay.reset();
    return stallMs;
  },
  takeWarnings(): [string, number][] {
    const taken = [...warnings];
    warnings.clear();
    return taken;
  },
};

export type ShardCommands = typeof commands;

process.on('message', ([name, argument]: [keyof ShardCommands, number]) => {
  void Promise.resolve(commands[name](argument)).then((result) => process.send?.({ result }));
});
process.once('disconnect', () => process.exit());
