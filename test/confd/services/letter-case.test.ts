/** Templates fall back to Consul's case-insensitive matching of service names and tags. */
import { expect, it } from 'vitest';
import { listReferencedServices } from '../../../model/fleet/named-services.ts';
import type { PublishedTemplate } from '../../../model/renderer-report.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();
const register = (path: string, ...tags: string[]) =>
  fixture.client.put(`/catalog/${path}`, JSON.stringify({ ip: '10.0.0.1', port: 80, tags }));
const expectOutput = (text: string) =>
  expect.poll(() => fixture.read('out'), { interval: 10, timeout: 20_000 }).toBe(text);

async function defineResource(...queries: string[]): Promise<void> {
  await fixture.writeTemplate('out', queries.map((query) => `{{range service "${query}"}}{{.ID}}{{end}}`).join(','));
  await fixture.writeResource('out', '[template]\nsrc = "out"\ndest = "OUT/out"\n');
}

it('matches case-insensitively only if there is no exact match, starting with the first render', async () => {
  await register('Orders/a', 'Primary');
  await register('Orders/b', 'PRIMARY');
  await register('ORDERS/c');
  await register('Orders2/d', 'primary');
  await defineResource('Orders', 'orders', 'Primary.Orders', 'primary.orders', 'order');
  fixture.start();
  await expectOutput('ab,abc,a,ab,');
  await expect.poll(() => fixture.renders, { timeout: 20_000 }).toHaveLength(1);
  await register('orders/e');
  await expectOutput('ab,e,a,,');
});

it('finds a differently cased name that is registered later, and reports only that name', async () => {
  let read: () => readonly PublishedTemplate[] = () => [];
  const update = (latest: typeof read) => {
    read = latest;
  };
  await defineResource('orders');
  fixture.start({ publisher: { withOutput: false, update } });
  await expectOutput('');
  await register('Orders/a');
  await expectOutput('a');
  await expect.poll(() => read().flatMap(listReferencedServices)).toEqual(['Orders']);
  await fixture.client.delete('/catalog/Orders/a');
  await expectOutput('');
});
