import { describe, expect, it } from 'vitest';
import { chooseRenewalTime } from '../../../../confd/routes/issuer/timing.ts';
import { DAY_MS } from '../../../../model/certificates/validity.ts';

const START_MS = Date.UTC(2027, 0, 1);
const PHASES = [0, 0.25, 0.5, 0.999];

function chooseDay(phase: number, days?: readonly [number, number], issuedDay = 0): number {
  const toTime = (day: number): number => START_MS + day * DAY_MS;
  const window = days && { startMs: toTime(days[0]), endMs: toTime(days[1]), certificateId: '' };
  const validity = { validFromMs: toTime(issuedDay), validToMs: toTime(issuedDay + 90) };
  return (chooseRenewalTime(validity, window, phase) - START_MS) / DAY_MS;
}

describe('chooseRenewalTime', () => {
  it.each([
    { name: 'after two thirds of the lifetime without a window', window: undefined, expected: [60, 61.8] },
    { name: 'within a wide window', window: [40, 50], expected: [40, 50] },
    { name: 'within a window between two batches', window: [40, 40.01], expected: [40, 40.01] },
    { name: 'when the certificate is overdue if the window is later', window: [80, 100], expected: [75, 75] },
  ] as const)('renews $name', ({ window, expected: [first, last] }) => {
    for (const phase of PHASES) {
      expect(chooseDay(phase, window)).toBeGreaterThanOrEqual(first);
      expect(chooseDay(phase, window)).toBeLessThanOrEqual(last);
    }
  });

  it('renews the certificates of one day in at most two batches', () => {
    const days = Array.from({ length: 24 }, (_, hour) => chooseDay(0.25, undefined, hour / 24));
    expect(new Set(days).size).toBeLessThanOrEqual(2);
  });

  it('gives each account its own time', () => {
    expect(new Set(PHASES.map((phase) => chooseDay(phase))).size).toBe(PHASES.length);
  });
});
