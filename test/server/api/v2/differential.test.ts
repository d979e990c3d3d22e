import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findPeer } from '../../../support/peers.ts';
import { CASES, type Case, WATCH_CASES, type WatchCase } from './cases.ts';
import { type ServerPair, startServerPair } from './server-pair.ts';
import { maskEvent, maskResponse, type Step, type V2TestClient } from './v2-client.ts';

/**
 * Sends the same v2 requests to Debian's `etcd --enable-v2` and to Roster. All responses must match, except for the
 * values masked in v2-client.ts.
 */

const etcd = findPeer('etcd-oldest');

describe.skipIf(etcd === undefined)('v2, compared with etcd', () => {
  let pair: ServerPair;
  let sides: readonly V2TestClient[] = [];
  let cases = 0;

  beforeAll(async () => {
    pair = await startServerPair(etcd);
    sides = pair.clients;
  });

  afterAll(async () => {
    await pair?.stop();
    process.stdout.write(`v2, compared with etcd: ${cases} cases\n`);
  });

  /** Gives each case its own directory, with the same name on both servers. */
  const withDirectory = (step: Step, directory: string): Step => ({
    ...step,
    path: step.path.replaceAll('@', directory),
  });

  async function runCase(client: V2TestClient, { before, steps }: Case, directory: string): Promise<unknown[]> {
    for (const step of before) await client.keys(withDirectory(step, directory));
    const base = await client.fetchIndex();
    const responses: unknown[] = [];
    for (const step of steps) responses.push(maskResponse(await client.keys(withDirectory(step, directory)), base));
    return responses;
  }

  async function runWaitCase(
    client: V2TestClient,
    { before, wait: path, stepsDuringWatch, events }: WatchCase,
    directory: string,
  ): Promise<unknown> {
    const base = await client.fetchIndex();
    for (const step of before) await client.keys(withDirectory(step, directory));
    const target = path
      .replaceAll('@', directory)
      .replace(/#(\d+)/, (_, offset: string) => String(base + Number(offset)));
    const waiting = await client.wait(target);
    for (const step of stepsDuringWatch) await client.keys(withDirectory(step, directory));
    const arrived = await waiting.waitUntil(() => waiting.lines.length >= events);
    // By the time this request completes, any unexpected event would have arrived.
    await client.fetchIndex();
    const isStream = path.includes('stream=true');
    const ended = isStream || (await waiting.waitUntil(() => waiting.ended));
    waiting.close();
    const index = Number(waiting.headers['x-etcd-index']) - base;
    // etcd sends delete events twice on a stream.
    const received = waiting.lines.map((line) => maskEvent(line, base));
    const lines = received.filter((line, i) => JSON.stringify(line) !== JSON.stringify(received[i - 1]));
    return { status: waiting.status, index, came: arrived, ended, lines };
  }

  it.each(CASES.map((testCase, i) => [testCase.name, testCase, i] as const))('%s', async (_name, each, i) => {
    cases++;
    const [theirs, ours] = await Promise.all(sides.map((side) => runCase(side, each, `/c${i}`)));
    expect(ours).toEqual(theirs);
  });

  it.each(WATCH_CASES.map((testCase, i) => [testCase.name, testCase, i] as const))(
    'waits for %s',
    async (_name, testCase, i) => {
      cases++;
      const [theirs, ours] = await Promise.all(sides.map((side) => runWaitCase(side, testCase, `/w${i}`)));
      expect(ours).toEqual(theirs);
      expect(ours).toMatchObject({ came: true, ended: true });
    },
    60_000,
  );
});
