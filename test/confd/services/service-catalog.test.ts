import { expect, it, onTestFinished, vi } from 'vitest';
import { ServiceCatalog } from '../../../confd/services/service-catalog.ts';
import { Notifier } from '../../../lib/async/notifier.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();

it('wakes each waiting template once, however many services are loading', async () => {
  const listener = { onImmediateChange() {}, onChange() {} };
  const catalog = new ServiceCatalog({ client: fixture.client, hold: { probe: false } }, silentLogger, listener);
  const next = vi.spyOn(Notifier.prototype, 'next');
  onTestFinished(() => {
    next.mockRestore();
    return catalog.close();
  });
  const { signal } = new AbortController();
  const names = Array.from({ length: 50 }, (_, index) => `s${index}`);

  for (const name of names) catalog.request(name);
  await Promise.all(names.map(() => catalog.load(signal)));

  expect(names.filter((name) => !catalog.isReady(name))).toEqual([]);
  expect(next.mock.calls.filter(([limits]) => limits?.signal === signal)).toHaveLength(names.length);
});
