/** The faults and changes that a run mixes. Each one resolves when it has ended. */
import { sleep } from '../../../lib/async/wait.ts';
import type { GroupRecord, RecordContents } from '../../../model/certificates/records.ts';
import { replaceValue } from '../../../model/certificates/register.ts';
import { formatChain } from './system/certificates.ts';
import type { RequestFault } from './system/gateway.ts';
import type { Renderer } from './system/renderer.ts';
import type { LinkFaults } from './system/store-link.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS, now, SECOND_MS } from './system/time.ts';
import type { World } from './system/world.ts';
import type { HookFault } from './system/zone.ts';

export type Fault = (world: World) => Promise<void> | void;

/** These come and go, and have imported certificates at times. */
export const CHANGING_HOSTS = [
  'example.com',
  'shop.example.com',
  'a.corp.example.com',
  'b.corp.example.com',
  'api.apps.example.net',
];
const IMPORTED_NAMES = ['*.corp.example.com', 'shop.example.com', 'unrouted.example.com'];

/** Limits the faults that keep the issuer busy, because simulating them is expensive. */
const BUSY_MS_MAX = 2 * HOUR_MS;

const chooseDuration = ({ context }: World, maxMs = Number.POSITIVE_INFINITY): number =>
  context.between(2 * SECOND_MS, Math.min(context.profile.lifetimeMs / 2, maxMs));

/** Prefers an issuer. */
function chooseRenderer({ context, renderers }: World): Renderer {
  return (context.chance(0.7) && renderers.find(({ isIssuer }) => isIssuer)) || context.pick(renderers);
}

async function last(world: World, durationMs: number, text: string): Promise<void> {
  world.context.note('fault', `${text} for ${durationMs / SECOND_MS} s`);
  world.context.disturb(durationMs);
  world.review();
  await sleep(durationMs);
  world.review();
}

async function restart(world: World, renderer: Renderer, losesReplica: boolean): Promise<void> {
  if (!renderer.isAlive) return;
  world.context.count(renderer.isIssuer ? 'kills of an issuer' : 'kills of another renderer');
  renderer.kill({ losesReplica });
  await last(
    world,
    chooseDuration(world, world.context.chance(0.8) ? MINUTE_MS : undefined),
    `${renderer.node} is down`,
  );
  renderer.start();
}

function impairLinks(world: World, renderers: readonly Renderer[], fault: keyof LinkFaults): Promise<void> {
  const durationMs = chooseDuration(world, BUSY_MS_MAX);
  for (const { faults } of renderers) faults[fault] = Math.max(faults[fault], now() + durationMs);
  return last(world, durationMs, `the link of ${renderers.map(({ node }) => node).join(', ')} is ${fault}`);
}

async function impairRequests(world: World, fault: RequestFault): Promise<void> {
  const rate = world.context.pick([0.1, 0.3, 0.6]);
  world.gateway.rates[fault] = rate;
  await last(world, chooseDuration(world, BUSY_MS_MAX), `${fault} at a rate of ${rate}`);
  world.gateway.rates[fault] = 0;
}

async function impairHook(world: World, fault: HookFault): Promise<void> {
  if (!world.context.profile.hasHook) return;
  world.zone.fault = fault;
  await last(world, chooseDuration(world, BUSY_MS_MAX), `the hook is ${fault}`);
  world.zone.fault = undefined;
}

function rewind({ context }: World, text: string, change: () => void): void {
  context.note('fault', text);
  context.count('restores, wipes and replays');
  context.disturb();
  context.events.emit('rewound');
  change();
}

/** The operator builds on the last import, which keeps the order of the versions unambiguous. */
function replaceImport({ context, store }: World, isDeletion: boolean): void {
  const name = context.pick(IMPORTED_NAMES);
  const path = `imported/${name}` as const;
  const serial = context.createId();
  const validity = { validFromMs: now(), validToMs: now() + context.profile.lifetimeMs };
  const version = { ...validity, id: `v${serial}`, rank: validity.validToMs, names: [name], pem: formatChain(serial) };
  const earlier = store.history.filter((record): record is GroupRecord<'imported'> => record.path === path);
  const versions = earlier.flatMap(({ content }) => content.current ?? []);
  const known: RecordContents['imported'] = { current: versions.at(-1), rivals: versions.slice(-10, -1), retired: [] };
  context.note('operator', `${isDeletion ? 'deletes' : 'imports'} ${name}`);
  context.disturb();
  const modRevision = store.list().records.get(path)?.modRevision ?? 0;
  store.commit([{ path, content: replaceValue(known, isDeletion ? undefined : version), modRevision }]);
}

export const FAULTS = {
  kill: (world) => restart(world, chooseRenderer(world), false),
  loseReplica: (world) => restart(world, chooseRenderer(world), true),
  async usurp(world) {
    const renderer = world.context.pick(world.renderers);
    world.usurpers.add(renderer);
    await last(world, chooseDuration(world), `${renderer.node} believes that it leads`);
    world.usurpers.delete(renderer);
  },
  setClock(world) {
    const { context } = world;
    const renderer = chooseRenderer(world);
    renderer.clockErrorMs = context.pick([-1, 0, 1, 1]) * context.between(HOUR_MS, 3_650 * DAY_MS);
    context.note('fault', `the clock of ${renderer.node} is off by ${renderer.clockErrorMs / SECOND_MS} s`);
  },

  stopStore: (world) => impairLinks(world, world.renderers, 'cut'),
  partition: (world) => impairLinks(world, [chooseRenderer(world)], 'cut'),
  delayWatch: (world) => impairLinks(world, [chooseRenderer(world)], 'slow'),
  loseCommits: (world) => impairLinks(world, [chooseRenderer(world)], 'lossy'),
  restore(world) {
    const { context, store } = world;
    const revision = Math.max(0, store.revision - context.between(1, store.revision + 1));
    rewind(world, `restore from revision ${store.revision} to ${revision}`, () => store.restore(revision));
  },
  wipe(world) {
    const { context, store } = world;
    const deletions = [...store.list().records.keys()].map((path) => ({ path, content: undefined }));
    if (context.chance(0.5)) rewind(world, 'new store', () => store.restore(0));
    else rewind(world, 'deletion of all keys', () => store.write(deletions));
  },
  replay(world) {
    const { context, store } = world;
    const { history } = store;
    const chosen = Array.from({ length: 4 }, () => history.at(-context.between(1, history.length + 1)) ?? []).flat();
    rewind(world, `replay of ${chosen.map(({ path }) => path).join(', ')}`, () => store.write(chosen));
  },

  stopAuthority(world) {
    const kind = world.context.pick(['refused', 'silent', 'maintenance', 'proxy'] as const);
    const durationMs = chooseDuration(world, DAY_MS);
    world.gateway.outage = { kind, endMs: now() + durationMs };
    return last(world, durationMs, `the CA is down (${kind})`);
  },
  failRequests: (world) => impairRequests(world, 'serverError'),
  loseResponses: (world) => impairRequests(world, 'lostResponse'),
  rejectNonces: (world) => impairRequests(world, 'badNonce'),
  limitRate: (world) => impairRequests(world, 'rateLimit'),
  forgetAccount({ context, authority }) {
    context.note('fault', 'the CA forgets its accounts and orders');
    authority.forget();
    context.disturb();
    context.events.emit('ordersLost');
  },
  revoke({ context, authority }) {
    context.note('fault', 'the CA asks for immediate renewals');
    for (const certificate of authority.issued.values()) if (context.chance(0.5)) certificate.revokedMs ??= now();
  },
  /** All renderers restart together, because two issuers with different CAs would replace each other's certificates. */
  async changeAuthority(world) {
    if (!world.context.chance(0.2)) return;
    world.authority = world.createAuthority();
    world.context.note('operator', `changes the CA to ${world.authority.origin}`);
    world.context.events.emit('ordersLost');
    await Promise.all(world.renderers.map((renderer) => restart(world, renderer, false)));
  },

  slowHook: (world) => impairHook(world, 'slow'),
  failHook: (world) => impairHook(world, world.context.pick(['failing', 'idle'])),
  killHook: (world) => impairHook(world, world.context.pick(['killed', 'hung'])),

  async redeploy(world) {
    const { context, routes } = world;
    const host = context.pick(CHANGING_HOSTS);
    routes.remove(host);
    await sleep(chooseDuration(world) * context.pick([1, 1, 3]));
    routes.set(host, context.pick(['shop', 'api']));
  },
  async breakDns(world) {
    const { context, routes } = world;
    const host = context.pick(CHANGING_HOSTS);
    routes.set(host, 'shop', { isReachable: false });
    await sleep(chooseDuration(world, 5 * DAY_MS));
    routes.set(host, 'shop');
  },
  importCertificate: (world) => replaceImport(world, false),
  deleteImport: (world) => replaceImport(world, true),
} satisfies Record<string, Fault>;

export type FaultName = keyof typeof FAULTS;
