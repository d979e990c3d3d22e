import { expect, it } from 'vitest';
import type { CatalogInstance } from '../../../model/holds/tracked-instance.ts';
import { ADDRESS_GRACE_MS, AddressHolders, type AddressUsers } from '../../../model/routes/address-holders.ts';

type Fields = Partial<CatalogInstance> & { user?: string | undefined };

const BASE = { id: '1', ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', weight: 1, modified: 9 } as const;
const admin = { name: 'admin', user: 'ann', routes: ['admin.test'] };
const blog = { name: 'blog', user: 'bob', routes: ['blog.test'] };

function createRenderer(admitted: AddressUsers = {}) {
  let [created, nowMs] = [0, 0];
  const holders = new AddressHolders<CatalogInstance>(() => nowMs, admitted);
  const build = (fields: Fields) => ({
    ...BASE,
    name: '',
    tags: [],
    attrs: {},
    addresses: {},
    created: ++created,
    ...fields,
  });
  const decide = (hasAnswered = true) =>
    holders.decide((each) => (hasAnswered ? (each as Fields).user : undefined), hasAnswered);
  const listTaken = () => decide().map(({ service }) => service);
  const load = (...all: Fields[]) => {
    const instances = all.map(build);
    for (const { name } of instances)
      holders.update(
        name,
        instances.filter((each) => each.name === name),
      );
  };
  return {
    holders,
    decide,
    load,
    /** One after the other. */
    register: (...all: Fields[]) => {
      for (const [at, { name }] of all.entries()) {
        load(...all.slice(0, at + 1).filter((each) => each.name === name));
        decide();
      }
      return listTaken();
    },
    remove: (name: string) => {
      holders.update(name, []);
      return listTaken();
    },
    wait: (ms: number) => {
      nowMs += ms;
      return listTaken();
    },
  };
}

it.each<[string, Fields[]]>([
  ['the first user', [admin, blog]],
  ['a held instance', [{ ...admin, held: true }, blog]],
  ['a drained service', [{ ...admin, state: 'draining' }, blog]],
  ['the same address in IPv6 form', [admin, { ...blog, ip: '::FFFF:10.0.0.1' }]],
  ["a user, for all of that user's services", [admin, blog, { ...admin, name: 'shop' }]],
  ['a user, even against a namesake service', [{ ...admin, name: 'blog', id: '0' }, blog]],
])('an address belongs to %s', (_, instances) => {
  expect(createRenderer().register(...instances)).toEqual(['blog']);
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
  ['an instance that turns healthy only next to it', [{ ...admin, state: 'failing' }, blog, admin]],
  ['a UDP port', [{ ...admin, protocol: 'udp' }, blog]],
  ['another port', [{ ...admin, port: 81 }, blog]],
  ['the same user', [{ ...admin, user: 'bob' }, blog]],
  ['an unknown user', [{ ...admin, user: undefined }, blog]],
])('a route is not affected by %s', (_, instances) => {
  const { register, wait, remove } = createRenderer();
  expect([register(...instances), wait(1), remove('admin')]).toEqual([[], [], []]);
});

it.each([admin, { ...admin, name: 'admin2' }])('a restart as $name admits nobody', (successor) => {
  const { register, remove, wait } = createRenderer();
  register(admin, blog);
  const during = [remove('admin'), wait(ADDRESS_GRACE_MS - 1), register(successor), wait(2 * ADDRESS_GRACE_MS)];
  expect(during).toEqual(Array(4).fill(['blog']));
});

it('a holder that stays unhealthy lets the newcomer in until it recovers', () => {
  const { register, wait } = createRenderer();
  register(admin, blog);
  expect(register({ ...admin, state: 'failing' })).toEqual(['blog']);
  expect([wait(ADDRESS_GRACE_MS), register(admin)]).toEqual([[], ['blog']]);
});

it('after a handover, a holder that returns displaces nobody, and is served too', () => {
  const { holders, register, remove, wait } = createRenderer();
  register(admin, blog);
  remove('admin');
  expect([wait(ADDRESS_GRACE_MS), register(admin)]).toEqual([[], []]);
  expect(holders.admitted).toEqual({ '10.0.0.1:80': ['ann', 'bob'] });
});

it('an old instance that moves to a used address is a newcomer, also after a failed lookup', () => {
  const { register, load, decide, wait } = createRenderer();
  register({ ...blog, port: 81 }, admin);
  load({ ...blog, created: 0 });
  expect([decide(false), wait(0)]).toEqual([[], ['blog']]);
});

it('a port that is reused belongs to the next user at once, and its former user may return', () => {
  const { register, remove } = createRenderer();
  register(admin);
  remove('admin');
  expect([register(blog), register(admin)]).toEqual([[], []]);
});

it('a record outlasts a restart of all instances, and ends after a minute without any', () => {
  const { holders, register, remove, wait } = createRenderer();
  register(admin, blog);
  for (const name of ['blog', 'admin']) remove(name);
  expect([register(blog), register(admin)]).toEqual([['blog'], ['blog']]);
  for (const name of ['blog', 'admin']) remove(name);
  wait(ADDRESS_GRACE_MS);
  expect([holders.admitted, register(blog), register(admin)]).toEqual([{}, [], ['admin']]);
});

it.each([[[blog, admin]], [[blog]]])(
  'a new renderer follows the record, also while the holder restarts',
  (instances) => {
    const { holders, load, wait } = createRenderer();
    load(...instances);
    holders.adopt({ '10.0.0.1:80': ['ann'] });
    expect(wait(0)).toEqual(['blog']);
  },
);

it('a renderer that restarts before the holder does waits for it', () => {
  const { register, wait } = createRenderer({ '10.0.0.1:80': ['ann'] });
  expect([register(blog), wait(ADDRESS_GRACE_MS - 1), register(admin)]).toEqual(Array(3).fill(['blog']));
});

it('a renderer that finds an address shared without a record serves everyone there', () => {
  const { load, wait, register } = createRenderer();
  load(blog, admin);
  expect([wait(0), register({ ...blog, name: 'late', user: 'cy' })]).toEqual([[], ['late']]);
});

it('enabling authentication rejects nothing that was served', () => {
  const { register } = createRenderer();
  for (const each of [admin, blog]) register({ ...each, user: undefined });
  expect([register(admin), register(blog)]).toEqual([[], []]);
});

it('a record that is read before the services still applies', () => {
  const { holders, load, wait } = createRenderer();
  const recorded = { '10.0.0.1:80': ['ann'] };
  holders.adopt(recorded);
  load(blog);
  expect(holders.contenders).toHaveLength(1);
  holders.adopt(recorded);
  expect(wait(0)).toEqual(['blog']);
});

it("an instance stays admitted when its agent's user changes", () => {
  const { register, remove, wait } = createRenderer();
  register(admin, blog);
  remove('admin');
  expect([register({ ...admin, user: 'cy' }), wait(ADDRESS_GRACE_MS)]).toEqual([['blog'], ['blog']]);
});

it('a record ends a minute after the newcomer has left, so that the port can be reused at once', () => {
  const { holders, register, remove, wait } = createRenderer();
  register(admin, blog);
  remove('blog');
  wait(ADDRESS_GRACE_MS);
  expect(holders.admitted).toEqual({});
  remove('admin');
  expect(register(blog)).toEqual([]);
});

it('a record that is read late overrides a guess', () => {
  const { holders, load, wait } = createRenderer();
  load(blog, admin);
  expect(wait(0)).toEqual([]);
  holders.adopt({ '10.0.0.1:80': ['ann'] });
  expect(wait(0)).toEqual(['blog']);
});
