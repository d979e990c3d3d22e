import type { Reporter, TestCase, TestModule } from 'vitest/node';
import { readEnvInteger, TIER } from '../tier.ts';

/**
 * Prints `N passed, N failed, N skipped` at the end of the run. Before that, lists the slowest files
 * (ROSTER_TEST_SLOWEST) and each test that passed only on retry (ROSTER_TEST_RETRIES), with the error from its first
 * attempt.
 */
export default class SummaryReporter implements Reporter {
  /** Vitest prints errors only at the end of a run, which in a soak can be an hour away. */
  onTestCaseResult(test: TestCase): void {
    if (TIER === 'soak' && test.result().state === 'failed')
      process.stdout.write(
        `\nfailed: ${test.module.relativeModuleId} > ${test.fullName}: ${describeFirstError(test)}\n`,
      );
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly unknown[]): void {
    printSlowest(modules, readEnvInteger('ROSTER_TEST_SLOWEST', 0));
    let passed = 0;
    let failed = unhandled.length;
    let skipped = 0;
    for (const module of modules) {
      if (module.state() === 'failed' && [...module.children.allTests()].length === 0) failed++;
      for (const test of module.children.allTests()) {
        const { state } = test.result();
        const isFlaky = state === 'passed' && test.diagnostic()?.flaky === true;
        if (isFlaky)
          process.stdout.write(`\nflaky: ${module.moduleId} > ${test.fullName}: ${describeFirstError(test)}\n`);
        if (state === 'failed') failed++;
        else if (state === 'passed') passed++;
        else skipped++;
      }
    }
    if (failed > 0) process.exitCode = 1;
    process.stdout.write(`\n${passed} passed, ${failed} failed, ${skipped} skipped\n`);
  }
}

function describeFirstError(test: TestCase): string {
  return test.result().errors?.[0]?.message ?? 'no reason given';
}

function printSlowest(modules: readonly TestModule[], count: number): void {
  if (count === 0) return;
  const formatSeconds = (ms: number) => `${(ms / 1_000).toFixed(1)} s`.padStart(9);
  const files = modules.map((module) => {
    const { collectDuration, duration } = module.diagnostic();
    return { name: module.relativeModuleId, wallMs: collectDuration + duration, cpuMs: module.meta().cpuMs ?? 0 };
  });
  const lines = files
    .sort((a, b) => b.wallMs - a.wallMs)
    .slice(0, count)
    .map(({ name, wallMs, cpuMs }) => `${formatSeconds(wallMs)}${formatSeconds(cpuMs)}  ${name}\n`);
  process.stdout.write(`\n  elapsed      CPU  slowest files\n${lines.join('')}`);
}
