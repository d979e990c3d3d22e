import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { resolve } from 'node:path';
import { defineConfig, type TestProjectConfiguration } from 'vitest/config';
import { HEAP_FLAGS, SLOW_HEAP_FLAGS } from './test/support/runner/heap-flags.ts';
import { NATIVE_SOURCES } from './test/support/runner/native-sources.ts';
import { fastPool, slowPool } from './test/support/runner/pool.ts';
import { LongFirstSequencer } from './test/support/runner/sequencer.ts';
import { listSlowTests } from './test/support/runner/slow-tests.ts';
import { selectPart } from './test/support/runner/soak-parts.ts';
import { listTests } from './test/support/runner/test-files.ts';
import { trackAwaits } from './test/support/runner/track-awaits.ts';
import { byTier, readTier } from './test/support/tier.ts';
import { TEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from './test/support/timeouts.ts';

// Tests never contact public servers, so their processes need not load these certificates.
delete process.env.NODE_EXTRA_CA_CERTS;

// The tests start thousands of Node.js processes, which would all compile the same code.
process.env.NODE_COMPILE_CACHE ??= resolve('node_modules/.cache/node');

// Each soak run gives the property tests new inputs. The test processes inherit the seed.
if (readTier('ci') === 'soak') {
  process.env.FC_SEED ??= `${randomInt(2 ** 31)}`;
  process.stdout.write(`FC_SEED=${process.env.FC_SEED}\n`);
}

const slowTests = listSlowTests();
const soakPart = process.env.ROSTER_SOAK_PART;
const selectedTests = selectPart(listTests(), soakPart);
const selectAmong = (files: readonly string[]) => files.filter((file) => selectedTests.includes(file));
const cores = availableParallelism();
const isSimulation = (file: string) => file.startsWith('test/simulation/');
const buildTimeouts = (testMs: number, waitMs: number) => ({
  testTimeout: testMs,
  hookTimeout: testMs,
  expect: { poll: { timeout: waitMs } },
});

const defineSlowProject = (
  name: string,
  files: readonly string[],
  { groupOrder, maxWorkers }: { groupOrder: number; maxWorkers: number },
): TestProjectConfiguration => ({
  extends: true,
  test: {
    name,
    include: selectAmong(files),
    pool: slowPool,
    execArgv: SLOW_HEAP_FLAGS,
    maxWorkers,
    sequence: { groupOrder },
    ...buildTimeouts(TEST_TIMEOUT_MS, WAIT_TIMEOUT_MS),
  },
});

export default defineConfig({
  plugins: [trackAwaits()],
  test: {
    globalSetup: './test/support/runner/temp-directory.ts',
    projects: [
      {
        extends: true,
        test: {
          name: 'fast',
          include: soakPart ? selectedTests : ['test/**/*.test.ts'],
          exclude: selectAmong(slowTests),
          env: { ROSTER_TEST_TIER: readTier('quick') },
          pool: fastPool,
          execArgv: HEAP_FLAGS,
          maxWorkers: Math.min(cores + 1, 8),
          ...byTier({ ci: buildTimeouts(60_000, 45_000), soak: buildTimeouts(1_800_000, 450_000) }),
        },
      },
      // The simulators use every core, so no test that runs in real time may run beside them.
      defineSlowProject('simulation', slowTests.filter(isSimulation), { groupOrder: 1, maxWorkers: cores }),
      // These files spend about half of their time waiting, so three for every two cores leave the cores some room.
      defineSlowProject(
        'slow',
        slowTests.filter((file) => !isSimulation(file)),
        { groupOrder: 2, maxWorkers: Math.min(Math.ceil(1.5 * cores), 8) },
      ),
    ],
    // A part may have only fast tests or only slow tests.
    passWithNoTests: Boolean(soakPart),
    sequence: { sequencer: LongFirstSequencer },
    runner: './test/support/runner/runner.ts',
    setupFiles: ['./test/support/runner/setup.ts'],
    // Test files share a process because reloading the modules takes longer than most tests.
    isolate: false,
    server: { deps: { external: NATIVE_SOURCES } },
    reporters: ['default', './test/support/runner/reporter.ts'],
  },
});
