/** The data that the page shows and that a test renders the examples against. */
import type { Instance } from '../../../model/services/instance.ts';

export const SAMPLE_KEYS: Readonly<Record<string, string>> = {
  '/app/debug': 'false',
  '/app/limits': '{"rate":10}',
  '/app/regions': '["eu","us"]',
  '/db/host': 'db.internal',
  '/db/port': '5432',
  '/sites/docs/root': '/srv/docs',
  '/sites/shop/root': '/srv/shop',
};

type SampleInstance = Pick<Instance, 'name' | 'ip' | 'port' | 'state' | 'tags' | 'attrs'> & { readonly node: string };

export const SAMPLE_INSTANCES: readonly SampleInstance[] = [
  { name: 'web', node: 'host1', ip: '10.0.0.1', port: 8080, state: 'up', tags: ['blue'], attrs: { zone: 'a' } },
  { name: 'web', node: 'host2', ip: '10.0.0.2', port: 8080, state: 'up', tags: ['green'], attrs: { zone: 'b' } },
  { name: 'web', node: 'host3', ip: '10.0.0.3', port: 8080, state: 'failing', tags: ['blue'], attrs: { zone: 'a' } },
  { name: 'db', node: 'host5', ip: '10.0.0.5', port: 5432, state: 'up', tags: [], attrs: {} },
];

export const SAMPLE_ROUTES: Readonly<Record<string, string>> = { web: 'shop.example.com' };

export const SAMPLE_HOST = {
  name: 'proxy1',
  time: '2025-03-14T09:30:00Z',
  variable: { name: 'REGION', value: 'eu' },
  device: { name: 'eth0', IPv4: '10.0.0.9', IPv6: 'fd00::9' },
  include: { name: 'listen.tmpl', text: 'listen {{.}};' },
  dns: { name: 'db.internal', addresses: ['10.0.0.5', 'fd00::5'] },
  srv: { name: '_sql._tcp.internal', target: 'db.internal.', port: 5432, priority: 0, weight: 0 },
} as const;
