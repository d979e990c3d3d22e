import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Prng } from '../../../../core/util/prng.ts';
import { findPeer } from '../../../support/peers.ts';
import { byTier, readEnvInteger } from '../../../support/tier.ts';
import { type ServerPair, startServerPair } from './server-pair.ts';
import { type Json, maskEvent, maskResponse, type Step, type V2TestClient } from './v2-client.ts';

/**
 * Sends the same random v2 operations to Debian's etcd and to Roster. All responses and the resulting events must
 * match.
 */

const etcd = findPeer('etcd-oldest');
const seed = readEnvInteger('FC_SEED', 2026);
/** Must stay below the 1,000 events that etcd retains. */
const OPERATIONS = 400;
const ROUNDS = byTier({ ci: 1, soak: 20 });

/**
 * These names avoid two bugs in etcd's event history: it exposes hidden keys, and it treats `/a` as a parent of `/ab`.
 */
const NAMES = ['a', 'b', 'c-d', 'e'];

class StepGenerator {
  readonly #prng: Prng;

  constructor(prngSeed: number) {
    this.#prng = new Prng(prngSeed);
  }

  nextInt(n: number): number {
    return this.#prng.int(n);
  }

  pick<T>(list: readonly T[]): T {
    return list[this.nextInt(list.length)]!;
  }

  path(): string {
    return Array.from({ length: 1 + this.nextInt(3) }, () => this.pick(NAMES)).join('/');
  }

  /** `recent` contains earlier indexes, so that some comparisons succeed. */
  step(directory: string, recent: readonly number[]): Step {
    const path = `${directory}/${this.path()}`;
    const value = `value=${this.nextInt(3)}`;
    const query: string[] = [];
    const maybeAdd = (chance: number, text: string) => {
      if (this.nextInt(100) < chance) query.push(text);
    };
    const method = this.pick(['PUT', 'PUT', 'PUT', 'PUT', 'DELETE', 'DELETE', 'POST', 'GET']);
    maybeAdd(15, `prevValue=${this.nextInt(3)}`);
    if (recent.length > 0) maybeAdd(10, `prevIndex=${this.pick(recent)}`);
    maybeAdd(20, `prevExist=${this.pick(['true', 'false'])}`);
    maybeAdd(25, 'dir=true');
    maybeAdd(25, 'recursive=true');
    maybeAdd(10, 'noValueOnSuccess=true');
    const ttl = this.nextInt(100) < 20;
    if (ttl) query.push('ttl=1000');
    const refresh = ttl && this.nextInt(100) < 40;
    if (refresh) query.push('refresh=true');
    if (ttl && this.nextInt(100) < 5) query.push('ttl=');
    const target = `${path}?${query.join('&')}`;
    return method === 'GET' || method === 'DELETE'
      ? { method, path: target }
      : { method, path: target, body: refresh ? '' : value };
  }
}

describe.skipIf(etcd === undefined)('random v2 operations, compared with etcd', () => {
  let pair: ServerPair;
  let sides: readonly V2TestClient[] = [];

  beforeAll(async () => {
    pair = await startServerPair(etcd);
    sides = pair.clients;
  });

  afterAll(async () => {
    await pair?.stop();
  });

  /** Indexes in a step are relative to the start of the round. Adds the server's base index. */
  const withBaseIndex = (step: Step, base: number): Step => ({
    ...step,
    path: step.path.replace(/prevIndex=(\d+)/, (_, index: string) => `prevIndex=${base + Number(index)}`),
  });

  it.each(Array.from({ length: ROUNDS }, (_, round) => round))('round %d', async (round) => {
    const generator = new StepGenerator(seed + round);
    const directory = `/r${round}`;
    const bases = await Promise.all(sides.map((side) => side.fetchIndex()));
    const recent: number[] = [];
    let last = 0;
    for (let i = 0; i < OPERATIONS; i++) {
      const step = generator.step(directory, recent);
      const [theirs, ours] = await Promise.all(
        sides.map(async (side, at) => maskResponse(await side.keys(withBaseIndex(step, bases[at]!)), bases[at]!)),
      );
      expect(ours, `${i}: ${step.method} ${step.path} ${step.body ?? ''}`).toEqual(theirs);
      const index = ours!.index as number;
      if (index > last) recent.push(index);
      last = index;
      if (recent.length > 8) recent.shift();
    }
    const [theirs, ours] = await Promise.all(
      sides.map(async (side, at) =>
        maskResponse(await side.keys({ method: 'GET', path: `${directory}?recursive=true` }), bases[at]!),
      ),
    );
    expect(ours).toEqual(theirs);
    const histories = await Promise.all(sides.map((side, at) => readHistory(side, directory, bases[at]!, last)));
    expect(histories[1]).toEqual(histories[0]);
    expect(histories[1]!.length).toBeGreaterThan(OPERATIONS / 5);
  });
});

/** Reads events one at a time, like a long-polling client. */
async function readHistory(client: V2TestClient, directory: string, base: number, last: number): Promise<unknown[]> {
  // Write a sentinel event so that the final wait returns.
  await client.keys({ method: 'PUT', path: `${directory}/end`, body: 'value=end' });
  const events: unknown[] = [];
  for (let from = base + 1; from <= base + last + 1;) {
    const { text } = await client.keys({
      method: 'GET',
      path: `${directory}?wait=true&recursive=true&waitIndex=${from}`,
    });
    const event = JSON.parse(text) as { node: { modifiedIndex: number } };
    events.push(maskEvent(event as unknown as Json, base));
    from = event.node.modifiedIndex + 1;
  }
  return events;
}
