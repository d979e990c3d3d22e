import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { CertificateScreen } from '../../../../confd/routes/certificates/certificate-screen.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
afterEach(() => void vi.useRealTimers());

it('accepts a certificate a few seconds after a check has failed for another reason', async () => {
  const [screen, complaints] = [new CertificateScreen(), ['out of memory']];
  const check = async () => complaints.pop();
  expect((await screen.findRejected(['a'], check)).size).toBe(1);
  vi.advanceTimersByTime(5_000);
  expect((await screen.findRejected(['a'], check)).size).toBe(0);
});

it('finds exactly the certificates that the proxy rejects, and asks about each only once', async () => {
  await fc.assert(
    fc.property(fc.array(fc.boolean(), { maxLength: 40 }), async (verdicts) => {
      const pems = verdicts.map((isBad, at) => `${isBad ? 'bad' : 'good'} ${at}`);
      let checks = 0;
      const check = async (batch: readonly string[]) => {
        checks++;
        return batch.find((pem) => pem.startsWith('bad'));
      };
      const screen = new CertificateScreen();
      const expected = new Map(pems.filter((pem) => pem.startsWith('bad')).map((pem) => [pem, pem]));
      expect(await screen.findRejected(pems, check)).toEqual(expected);
      expect(checks).toBeLessThanOrEqual(2 + 12 * expected.size);
      checks = 0;
      expect([await screen.findRejected(pems, check), checks]).toEqual([expected, 0]);
    }),
  );
});

it.for([async () => 'the main file is broken', () => Promise.reject(new Error('timed out'))])(
  'rejects nothing if the check says nothing about the certificates (%#)',
  async (check) => {
    expect(await new CertificateScreen().findRejected(['a', 'b'], check)).toEqual(new Map());
  },
);
