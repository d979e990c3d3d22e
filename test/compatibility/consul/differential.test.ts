/**
 * Applies random requests and restarts to two Consul agents and two Roster agents, and checks that their HTTP and DNS
 * responses match.
 */
import { readFile } from 'node:fs/promises';
import { expect, it, onTestFinished } from 'vitest';
import { startEmbedded } from '../../support/embedded.ts';
import { findPeer } from '../../support/peers.ts';
import { byTier, readEnvInteger } from '../../support/tier.ts';
import { Comparison } from './comparison.ts';
import { createConsulImplementation, createRosterImplementation, Datacenter } from './datacenter.ts';
import { DIFFERENCES } from './differences.ts';
import { listReads, RequestGenerator, STATE_READS } from './requests.ts';

const SEED = readEnvInteger('ROSTER_CONSUL_SEED', byTier({ ci: 1, soak: Date.now() % 1e6 }));
const STEP_COUNT = readEnvInteger('ROSTER_CONSUL_STEPS', byTier({ ci: 50, soak: 2_000 }));
/** Each step compares the state and a sample of the other reads. All reads are compared every `SWEEP_STEPS` steps. */
const SAMPLE_SIZE = 12;
const SWEEP_STEPS = 50;

const consulBinary = findPeer('consul');

it.skipIf(consulBinary === undefined)(
  `matches Consul's responses (ROSTER_CONSUL_SEED=${SEED})`,
  { timeout: 120_000 + STEP_COUNT * 2_000 },
  async () => {
    const store = await startEmbedded();
    onTestFinished(() => store.stop());
    const sides = [
      await Datacenter.create(createConsulImplementation(consulBinary!)),
      await Datacenter.create(createRosterImplementation(store.endpoint)),
    ] as const;
    for (const side of sides) onTestFinished(() => side.stop());
    await Promise.all(sides.map((side) => side.start()));

    const comparison = new Comparison(...sides);
    const requests = new RequestGenerator(SEED);
    let state = await comparison.waitForCatalogSync();
    for (let step = 1; step <= STEP_COUNT; step++) {
      for (const request of requests.next(state)) await comparison.change(request);
      state = await comparison.waitForCatalogSync();
      const reads = listReads(state);
      const sample = requests.generateList(SAMPLE_SIZE, () => requests.pick(reads));
      await comparison.waitForConvergence([
        ...STATE_READS,
        ...(step % SWEEP_STEPS === 0 || step === STEP_COUNT ? reads : sample),
      ]);
    }
  },
);

it('documents exactly the known differences', async () => {
  const page = await readFile(new URL('../../../docs/reference/consul-compatibility.md', import.meta.url), 'utf8');
  const section = page.split(/^#+ /m).find((text) => text.startsWith('Differences\n'))!;
  const documented = [...section.matchAll(/^- (?:\*\*(.+?):?\*\*)?/gm)].map(([, topic]) => topic);
  expect(documented).toEqual([...new Set(DIFFERENCES.map(({ topic }) => topic))]);
});
