/** After every runtime update, HAProxy must be indistinguishable from one that has just loaded the same file. */
import { randomInt } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { expect, it, onTestFinished, vi } from 'vitest';
import { planUpdate } from '../../../confd/reload/haproxy/changes.ts';
import { HaproxyRuntime } from '../../../confd/reload/haproxy/runtime.ts';
import { Prng } from '../../../core/util/prng.ts';
import { hasOpenssl, TestCa, TlsDirectory } from '../../server/transport/tls/certificate-authority.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { byTier, readEnvInteger } from '../../support/tier.ts';
import { Haproxy, type Row } from './process.ts';
import { type Environment, RandomConfig } from './random-config.ts';
import { Upstreams } from './upstreams.ts';

const FIRST_SEED = readEnvInteger('ROSTER_HAPROXY_SEED', byTier({ ci: 1, soak: randomInt(1e9) }));
const SEED_COUNT = readEnvInteger('ROSTER_HAPROXY_SEEDS', byTier({ ci: 5, soak: 150 }));
const STEP_COUNT = 8;
const SETTLE_POLL_OPTIONS = { timeout: 20_000, interval: 25 };

/**
 * Numeric IDs and initial weights are omitted because the socket cannot set them, and a file that uses them triggers a
 * reload.
 */
const STATE_COLUMNS =
  `srv_addr srv_port srv_op_state srv_admin_state srv_uweight srv_check_port srv_check_addr srv_agent_addr
  srv_agent_port`.split(/\s+/);
const STAT_COLUMNS = 'status weight act bck slim qlimit cookie check_rise check_fall agent_rise agent_fall'.split(' ');
const POOL_COLUMNS = ['purge_delay', 'idle_lim'];
/** Bits of `srv_check_state` and `srv_agent_state`. */
const CONFIGURED_AND_ENABLED = 0x06;

const select = (row: Row | undefined, columns: readonly string[]) =>
  Object.fromEntries(columns.map((column) => [column, row?.[column]]));

interface Fixture {
  readonly upstreams: Upstreams;
  readonly environment: Environment;
}

async function createFixture(): Promise<Fixture> {
  const [ca, directory] = [new TestCa('haproxy'), new TlsDirectory()];
  const upstreams = new Upstreams(ca.issue('upstream'));
  onTestFinished(() => {
    upstreams.close();
    ca.remove();
    directory.remove();
  });
  const client = ca.issue('client');
  directory.write('ca.pem', ca.cert);
  directory.write('client.pem', client.cert + client.key);
  const addresses = [`127.0.0.1:${await freePort()}`, `[::1]:${await upstreams.listen('::1')}`];
  for (const host of ['127.0.0.1', '127.0.0.2', '127.0.0.3']) addresses.push(`${host}:${await upstreams.listen(host)}`);
  const [checkPort, agentPort] = [await upstreams.listen('127.0.0.1'), await upstreams.listenAsAgent()];
  return { upstreams, environment: { addresses, checkPort, agentPort, tlsDirectory: directory.path } };
}

/** Returns the backend's state and behavior, and whether all of its checks have run. */
async function observe(haproxy: Haproxy, config: RandomConfig, upstreams: Upstreams) {
  const states = await haproxy.queryTable('show servers state web');
  const statistics = await haproxy.queryTable('show stat web 6 -1', ',');
  const pools = await haproxy.queryTable('show servers conn web');
  const servers: Record<string, object> = {};
  let isChecked = true;
  for (const state of states) {
    const name = state.srv_name!;
    const stat = statistics.find(({ svname }) => svname === name)!;
    // A removed server that still has connections corresponds to the old process after a reload.
    if (!config.names.includes(name) && stat.status === 'MAINT') continue;
    const results = [stat.check_status!, stat.agent_status!].map((status) => status.replace('* ', ''));
    isChecked &&= stat.status === 'MAINT' || !results.includes('INI');
    const isUp = state.srv_op_state !== '0';
    servers[name] = {
      ...select(state, STATE_COLUMNS),
      ...select(stat, STAT_COLUMNS),
      ...select(
        pools.find((pool) => pool['bkname/svname'] === `web/${name}`),
        POOL_COLUMNS,
      ),
      checks: [state.srv_check_state, state.srv_agent_state].map((bits) => Number(bits) & CONFIGURED_AND_ENABLED),
      results,
      check: isUp && upstreams.checks.get(`${haproxy.node}/${name}`),
      traffic: isUp && (await haproxy.request('/', { 'x-server': name })),
    };
  }
  const isEmpty = config.names.length === 0;
  const paths = config.isDeterministic || isEmpty ? ['/a', '/bb', '/ccc', '/dddd'] : [];
  const routes: string[] = [];
  for (const path of paths) routes.push(await haproxy.request(path));
  // HAProxy reports an empty backend as up, but as down while a removed server still has connections.
  const backend = select(statistics.at(-1), ['svname', 'weight', 'act', 'bck', ...(isEmpty ? [] : ['status'])]);
  return { isChecked, backend, servers, routes };
}

/** Returns false if the renderer would reload. */
async function update(runtime: HaproxyRuntime, before: string, after: string): Promise<boolean> {
  const changes = planUpdate(before, after);
  if (typeof changes === 'string') return false;
  try {
    await runtime.apply(changes);
    return true;
  } catch (error) {
    // HAProxy must accept every planned change unless open connections block it.
    if (!/connections/.test((error as Error).message)) throw error;
    return false;
  }
}

/** Returns, for each change, whether it was applied at runtime. */
async function runSeed(
  seed: number,
  binary: string,
  { environment, upstreams }: Fixture,
  report: (step: string) => void,
) {
  const random = new Prng(seed);
  const config = new RandomConfig(random, environment);
  report(`ROSTER_HAPROXY_SEED=${seed} ROSTER_HAPROXY_SEEDS=1, at the start:\n${config.text}`);
  let running = await Haproxy.start(binary, config.text);
  let runtime = new HaproxyRuntime(running.socket);
  const held: IncomingMessage[] = [];
  const outcomes: boolean[] = [];
  for (let step = 0; step < STEP_COUNT; step++) {
    // Open requests keep removed servers from being deleted.
    if (random.int(3) === 0) for (const response of held.splice(0)) response.destroy();
    for (const name of config.names)
      if (random.int(5) === 0) held.push(await running.open('/hold', { 'x-server': name }));
    const before = config.text;
    const present = config.names;
    config.change();
    if (config.text === before) continue;
    report(`ROSTER_HAPROXY_SEED=${seed} ROSTER_HAPROXY_SEEDS=1, step ${step}:\n${before}\nbecame\n${config.text}`);
    // A re-added server must not pass because of its earlier checks.
    for (const name of config.names) if (!present.includes(name)) upstreams.checks.delete(`${running.node}/${name}`);
    const isLive = await update(runtime, before, config.text);
    outcomes.push(isLive);
    const fresh = await Haproxy.start(binary, config.text);
    if (isLive) {
      await vi.waitFor(async () => {
        const expected = await observe(fresh, config, upstreams);
        expect(await observe(running, config, upstreams)).toEqual({ ...expected, isChecked: true });
        expect(expected.isChecked).toBe(true);
      }, SETTLE_POLL_OPTIONS);
      await fresh.stop();
    } else {
      await running.stop();
      running = fresh;
      runtime = new HaproxyRuntime(running.socket);
    }
  }
  await running.stop();
  return outcomes;
}

it.skipIf(!hasOpenssl)(
  'matches a fresh HAProxy after random changes',
  { timeout: 60_000 + SEED_COUNT * 10_000 },
  async (context) => {
    const { haproxy } = requirePeers(context, 'haproxy');
    const fixture = await createFixture();
    let lastStep = '';
    context.onTestFailed(() => void process.stderr.write(lastStep));
    const report = (step: string) => {
      lastStep = step;
    };
    const outcomes: boolean[] = [];
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEED_COUNT; seed++) {
      outcomes.push(...(await runSeed(seed, haproxy, fixture, report)));
    }
    const live = outcomes.filter(Boolean).length;
    process.stderr.write(`${live} of ${outcomes.length} changes were applied at runtime\n`);
    // With only a few seeds, every configuration may happen to require reloads.
    if (SEED_COUNT >= 15) expect(live / outcomes.length).toBeGreaterThan(1 / 3);
  },
);
