/** Sends requests at a fixed rate, which wrk cannot. */
import { Agent, get } from 'node:http';
import { sleep } from '../../lib/async/wait.ts';
import type { WrkResult } from '../routes/wrk.ts';

const CONNECTIONS = 16;
const BATCH_MS = 5;

/** Sends one second's worth. Rejects if any request fails. */
export async function sendPaced(port: number, host: string, requests: number): Promise<WrkResult> {
  const agent = new Agent({ keepAlive: true, maxSockets: CONNECTIONS });
  const send = (): Promise<number | undefined> =>
    new Promise((resolve) => {
      get({ host: '127.0.0.1', port, agent, headers: { host } }, (response) => {
        response.resume().on('close', () => resolve(response.statusCode));
      }).on('error', () => resolve(undefined));
    });
  const startMs = performance.now();
  const calls: Promise<number | undefined>[] = [];
  while (calls.length < requests) {
    await sleep(BATCH_MS);
    const due = requests * Math.min(1, (performance.now() - startMs) / 1_000);
    while (calls.length < due) calls.push(send());
  }
  const statuses = await Promise.all(calls);
  agent.destroy();
  if (statuses.some((status) => status !== 200)) throw new Error('some requests failed');
  return { requests, perSecond: (1_000 * requests) / (performance.now() - startMs) };
}
