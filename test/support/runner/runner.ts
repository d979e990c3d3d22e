import { existsSync, readFileSync } from 'node:fs';
import module from 'node:module';
import { type RunnerTestCase, type RunnerTestFile, type RunnerTestSuite, TestRunner } from 'vitest';
import { readEnvInteger } from '../tier.ts';
import { clearPendingAwaits, describePendingAwaits } from './pending.ts';
import { RETRIED_FILES } from './retried-files.ts';
import './signal-guard.ts';
import './socket-guard.ts';
import { setWatchdogActivity } from './watchdog.ts';

declare module 'vitest' {
  interface TaskMeta {
    cpuMs?: number;
  }
}

const TIMEOUT_MESSAGE = /^((?:Test|Hook) timed out in \d+ms\.)\nIf this is .*/;
const MS_PER_CLOCK_TICK = 10;

function explainTimeout(error: { message: string }): void {
  error.message = error.message.replace(TIMEOUT_MESSAGE, (_, first) => `${first} ${describePendingAwaits()}`);
}

/** Returns the CPU time of this process, plus that of its exited children on Linux. */
function readCpuTimeMs(): number {
  const { user, system } = process.cpuUsage();
  const stat = existsSync('/proc/self/stat') ? readFileSync('/proc/self/stat', 'latin1') : '';
  const [childUser = 0, childSystem = 0] = stat.split(') ').at(-1)!.split(' ').slice(13, 15).map(Number);
  return (user + system) / 1_000 + (childUser + childSystem) * MS_PER_CLOCK_TICK;
}

/** Runs in each test process. Decides on retries, adds context to timeout errors and measures each file's CPU time. */
export default class Runner extends TestRunner {
  #cpuAtStartMs = 0;

  override onCollectStart(file: RunnerTestFile): void {
    this.#cpuAtStartMs = readCpuTimeMs();
    clearPendingAwaits();
    setWatchdogActivity(file.name, this.config.hookTimeout);
    super.onCollectStart(file);
  }

  override async onBeforeRunTask(test: RunnerTestCase): Promise<void> {
    test.retry = Object.hasOwn(RETRIED_FILES, test.file.name) ? readEnvInteger('ROSTER_TEST_RETRIES', 0) : 0;
    const { signal } = test.context;
    signal.addEventListener('abort', () => signal.reason instanceof Error && explainTimeout(signal.reason));
    await super.onBeforeRunTask(test);
    setWatchdogActivity(test.fullName, test.timeout);
  }

  override onAfterRunTask(test: RunnerTestCase): void {
    setWatchdogActivity(test.file.name, this.config.hookTimeout);
    super.onAfterRunTask(test);
  }

  override async onAfterRunSuite(suite: RunnerTestSuite): Promise<void> {
    for (const error of suite.result?.errors ?? []) explainTimeout(error);
    if (suite === suite.file) {
      suite.meta.cpuMs = readCpuTimeMs() - this.#cpuAtStartMs;
      // Vitest kills its workers, so they would never save the cache.
      module.flushCompileCache();
    }
    await super.onAfterRunSuite(suite);
  }
}
