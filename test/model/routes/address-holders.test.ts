import { expect, it } from 'vitest';
import type { CatalogInstance } from '../../../model/holds/tracked-instance.ts';
import { AddressHolders, listTakenAddresses } from '../../../model/routes/address-holders.ts';

type Fields = Partial<CatalogInstance> & { user?: string | undefined };

function listTaken(...all: Fields[]): string[] {
  const base = { id: '1', ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', weight: 1, modified: 9 } as const;
  const instances = all.map((fields, at) => ({
    ...base,
    name: '',
    tags: [],
    attrs: {},
    addresses: {},
    created: at,
    ...fields,
  }));
  const holders = new AddressHolders<CatalogInstance>();
  for (const { name } of instances)
    holders.update(
      name,
      instances.filter((each) => each.name === name),
    );
  return listTakenAddresses(holders.contests, (instance) => (instance as Fields).user).map(({ service }) => service);
}

const admin = { name: 'admin', user: 'ann' };
const blog = { name: 'blog', user: 'bob', routes: ['blog.test'] };

it.each<[string, Fields[]]>([
  ['an older service', [admin, blog]],
  ['a drained service', [{ ...admin, state: 'draining' }, blog]],
  ['the same address in IPv6 form', [admin, { ...blog, ip: '::FFFF:10.0.0.1' }]],
  ['the oldest service, for its younger instances too', [admin, blog, { ...admin, name: 'shop', routes: ['a.test'] }]],
])('an address belongs to %s', (_, instances) => {
  expect(listTaken(...instances)).toEqual(['blog']);
});

it.each<[string, Fields[]]>([
  ['a younger service', [blog, admin]],
  ['a failing instance', [{ ...admin, state: 'failing' }, blog]],
  ['a held instance', [{ ...admin, held: true }, blog]],
  ['a UDP port', [{ ...admin, protocol: 'udp' }, blog]],
  ['another port', [{ ...admin, port: 81 }, blog]],
  ['the same user', [{ ...admin, user: 'bob' }, blog]],
  ['the same service', [{ ...admin, name: 'blog', id: '2' }, blog]],
  ['an unknown user', [{ ...admin, user: undefined }, blog]],
])('a route is not affected by %s', (_, instances) => {
  expect(listTaken(...instances)).toEqual([]);
});
