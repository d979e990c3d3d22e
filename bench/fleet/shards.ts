/** The worker processes that run the fleet's hosts. One process per host would not fit in memory. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { WAIT_TIMEOUT_MS } from '../agents/wait-until.ts';
import { readProfilingFlags } from '../support/programs.ts';
import type { FleetPlan } from './plan.ts';
import type { ShardCommands } from './shard-main.ts';

const NODE_FLAGS = ['--max-old-space-size=8192', '--max-semi-space-size=64'];

export class Shards {
  readonly #children: readonly ChildProcess[];

  constructor(plan: FleetPlan) {
    const count = Math.min(availableParallelism(), plan.agents);
    this.#children = Array.from({ length: count }, (_, shard) => {
      const indexes = [...Array(plan.agents).keys()].filter((index) => index % count === shard);
      const execArgv = [...NODE_FLAGS, ...readProfilingFlags()];
      return fork(new URL('shard-main.js', import.meta.url), [JSON.stringify({ plan, indexes })], { execArgv });
    });
  }

  get pids(): number[] {
    return this.#children.map(({ pid }) => pid!);
  }

  /** Calls must not overlap. */
  broadcast<Name extends keyof ShardCommands>(
    name: Name,
    ...args: Parameters<ShardCommands[Name]>
  ): Promise<Awaited<ReturnType<ShardCommands[Name]>>[]> {
    return Promise.all(
      this.#children.map(async (child) => {
        child.send([name, ...args]);
        const [{ result }] = await once(child, 'message', { signal: AbortSignal.timeout(WAIT_TIMEOUT_MS) });
        return result;
      }),
    );
  }

  async stop(): Promise<void> {
    const running = this.#children.filter(({ connected }) => connected);
    for (const child of running) child.disconnect();
    await Promise.all(running.map((child) => once(child, 'exit')));
  }
}
