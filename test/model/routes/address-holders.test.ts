import { expect, it } from 'vitest';
import type { CatalogInstance } from '../../../model/holds/tracked-instance.ts';
import { AddressHolders, listTakenAddresses } from '../../../model/routes/address-holders.ts';

type Fields = Partial<CatalogInstance> & { user?: string | undefined };

function createHolders(owners = {}) {
  const holders = new AddressHolders<CatalogInstance>(owners);
  const base = { id: '1', ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', weight: 1, modified: 9 } as const;
  let created = 0;
  return {
    holders,
    register: (fields: Fields) =>
      holders.update(fields.name!, [
        { ...base, name: '', tags: [], attrs: {}, addresses: {}, created: ++created, ...fields },
      ]),
    listTaken: () =>
      listTakenAddresses(holders.contests, (each) => (each as Fields).user).map(({ service }) => service),
  };
}

function listTaken(...all: Fields[]): string[] {
  const { register, listTaken } = createHolders();
  for (const fields of all) register(fields);
  return listTaken();
}

const admin = { name: 'admin', user: 'ann', routes: ['admin.test'] };
const blog = { name: 'blog', user: 'bob', routes: ['blog.test'] };

it.each<[string, Fields[]]>([
  ['an older service', [admin, blog]],
  ['an older service that is loaded later', [blog, { ...admin, created: 0 }]],
  ['a drained service', [{ ...admin, state: 'draining' }, blog]],
  ['the same address in IPv6 form', [admin, { ...blog, ip: '::FFFF:10.0.0.1' }]],
  ['the oldest service, for its younger instances too', [admin, blog, { ...admin, name: 'shop', routes: ['a.test'] }]],
])('an address belongs to %s', (_, instances) => {
  expect(listTaken(...instances)).toEqual(['blog']);
});

it.each<[string, Fields[]]>([
  ['a service without routes', [{ ...admin, routes: [] }, blog]],
  [
    'the loopback address of another node',
    [
      { ...admin, ip: '127.0.0.1', node: 'a' },
      { ...blog, ip: '127.0.0.1', node: 'b' },
    ],
  ],
  ['a failing instance', [{ ...admin, state: 'failing' }, blog]],
  ['a held instance', [{ ...admin, held: true }, blog]],
  ['a UDP port', [{ ...admin, protocol: 'udp' }, blog]],
  ['another port', [{ ...admin, port: 81 }, blog]],
  ['the same user', [{ ...admin, user: 'bob' }, blog]],
  ['an unknown user', [{ ...admin, user: undefined }, blog]],
])('a route is not affected by %s', (_, instances) => {
  expect(listTaken(...instances)).toEqual([]);
});

it('the owner keeps its address when it registers again, also across a restart of the renderer', () => {
  const first = createHolders();
  for (const each of [admin, blog]) first.register(each);
  expect(first.listTaken()).toEqual(['blog']);
  first.holders.update('admin', []);
  expect(first.listTaken()).toEqual([]);
  const second = createHolders(first.holders.sharedOwners);
  second.register(blog);
  for (const { register, listTaken } of [first, second]) {
    register({ ...admin, state: 'starting', created: 9 });
    expect(listTaken()).toEqual([]);
    register({ ...admin, created: 9 });
    expect(listTaken()).toEqual(['blog']);
  }
});

it('an old instance that moves to a used address does not take it', () => {
  const { register, listTaken } = createHolders();
  register({ ...blog, port: 81 });
  register(admin);
  expect(listTaken()).toEqual([]);
  register({ ...blog, created: 1 });
  expect(listTaken()).toEqual(['blog']);
});

it.each([true, false])('an address that has been unused has no owner (read in between: %s)', (isRead) => {
  const { holders, register, listTaken } = createHolders();
  register(admin);
  listTaken();
  holders.update('admin', []);
  if (isRead) listTaken();
  register(blog);
  expect([listTaken(), holders.sharedOwners]).toEqual([[], {}]);
  register(admin);
  expect(listTaken()).toEqual(['admin']);
});
