import { expect, it, onTestFinished, vi } from 'vitest';
import { FAILURES_IN_A_ROW, ProxyProbe } from '../../../confd/routes/proxy-probe.ts';

/** Each character of `answers` is one probe: `+` is answered, and `-` is not. Returns the verdict after each. */
async function judge(answers: string): Promise<string> {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  let next = 0;
  const probe = new ProxyProbe(async () => (answers[next++] === '+' ? undefined : 'refused'));
  let verdicts = '';
  await vi.advanceTimersByTimeAsync(0);
  for (const _ of answers) {
    verdicts += probe.isAnswering ? '+' : probe.problem === 'refused' ? '-' : '?';
    await vi.advanceTimersToNextTimerAsync();
  }
  await probe.close();
  return verdicts;
}

it('claims nothing before the first answer, and reports a proxy that never gives one', async () => {
  expect(await judge('-+')).toBe('?+');
  expect(await judge('----+')).toBe('??--+');
});

it('tolerates the probes that a reload drops, however often that happens', async () => {
  const answers = `+${'-'.repeat(FAILURES_IN_A_ROW - 1)}`.repeat(10);
  expect(await judge(answers)).toBe('+'.repeat(answers.length));
});

it('reports a proxy that stops answering, until its next answer', async () => {
  expect(await judge('+----+-')).toBe('+++--++');
});
