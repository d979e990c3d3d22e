import { expect, it } from 'vitest';
import { freePort } from '../../../support/ports.ts';
import { startCluster } from '../../../support/roster.ts';
import { rosterctl } from '../../run-ctl.ts';

it('doctor reports a member whose peer URL has changed until the membership is updated', async () => {
  const cluster = await startCluster(3);
  const ctl = (...args: string[]) => rosterctl(['--endpoints', cluster.endpoints.join(','), ...args]);
  try {
    const moved = cluster.members[1]!;
    const url = `http://127.0.0.1:${await freePort()}`;
    await moved.terminate();
    await moved.start(['--listen-peer-urls', url, '--initial-advertise-peer-urls', url]);
    const findingPattern =
      /member m2 is reachable at (\S+) but .*\. Run rosterctl (member update [0-9a-f]+ --peer-urls=\S+)\.$/m;
    await expect.poll(async () => (await ctl('doctor')).stdout, { timeout: 60_000 }).toMatch(findingPattern);
    const { stdout, code } = await ctl('doctor');
    const [, reportedUrl, update] = findingPattern.exec(stdout)!;
    expect([code, reportedUrl]).toEqual([1, url]);
    expect((await ctl(...update!.split(' '))).code).toBe(0);
    await expect.poll(async () => (await ctl('doctor')).code, { timeout: 60_000 }).toBe(0);
  } finally {
    await cluster.stop();
  }
});
