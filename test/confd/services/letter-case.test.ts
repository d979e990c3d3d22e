/** Templates fall back to Consul's case-insensitive matching of service names and tags. */
import { expect, it } from 'vitest';
import { listNamedServices } from '../../../model/fleet/named-services.ts';
import type { PublishedTemplate } from '../../../model/renderer-report.ts';
import { Workshop } from '../workshop.ts';

const shop = new Workshop();
const register = (path: string, ...tags: string[]) =>
  shop.client.put(`/catalog/${path}`, JSON.stringify({ ip: '10.0.0.1', port: 80, tags }));
const shows = (text: string) => expect.poll(() => shop.read('out'), { interval: 10, timeout: 20_000 }).toBe(text);

async function define(...queries: string[]): Promise<void> {
  await shop.template('out', queries.map((query) => `{{range service "${query}"}}{{.ID}}{{end}}`).join(','));
  await shop.resource('out', '[template]\nsrc = "out"\ndest = "OUT/out"\n');
}

it('matches case-insensitively only if there is no exact match, starting with the first render', async () => {
  await register('Orders/a', 'Primary');
  await register('Orders/b', 'PRIMARY');
  await register('ORDERS/c');
  await register('Orders2/d', 'primary');
  await define('Orders', 'orders', 'Primary.Orders', 'primary.orders', 'order');
  shop.start();
  await shows('ab,abc,a,ab,');
  await expect.poll(() => shop.renders, { timeout: 20_000 }).toHaveLength(1);
  await register('orders/e');
  await shows('ab,e,a,,');
});

it('finds a differently cased name that is registered later, and reports only that name', async () => {
  let read: () => readonly PublishedTemplate[] = () => [];
  const update = (latest: typeof read) => {
    read = latest;
  };
  await define('orders');
  shop.start({ publisher: { withOutput: false, update } });
  await shows('');
  await register('Orders/a');
  await shows('a');
  await expect.poll(() => read().flatMap(listNamedServices)).toEqual(['Orders']);
  await shop.client.delete('/catalog/Orders/a');
  await shows('');
});
