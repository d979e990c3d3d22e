/**
 * Simulates many applications that watch one configuration, each on its own connection. releases.ts forks several of
 * these processes and collects the time at which each application receives a new value.
 */
import { connect, type RosterClient } from '../../client/index.ts';
import { CONFIGURATIONS_PREFIX } from '../../model/releases/prefixes.ts';

/** Number of applications that start concurrently. */
const START_CONCURRENCY = 50;

const [endpoint = '', prefix = '', first = '0', count = '0'] = process.argv.slice(2);
const clients: RosterClient[] = [];
/** Arrival times of each change, keyed by the value of `version`. */
const arrivals = new Map<string, number[]>();
let eventCount = 0;

async function start(i: number): Promise<void> {
  const client = connect({ endpoints: [endpoint], timeoutMs: 60_000, dialTimeoutMs: 60_000 });
  clients.push(client);
  const config = await client.config<{ version: string }>(prefix, { instance: `web-${i}` });
  config.on('change', ({ version }) => {
    const times = arrivals.get(version) ?? [];
    times.push(Date.now());
    arrivals.set(version, times);
  });
}

/** Watches the release numbers of all configurations, not just the application's own. */
async function watchAll(client: RosterClient): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    const consumeEvents = async () => {
      const watch = client.etcd.watch(CONFIGURATIONS_PREFIX, { prefix: true, onCreated: () => resolve() });
      for await (const { kind } of watch) if (kind === 'events') eventCount++;
    };
    consumeEvents().catch(reject);
  });
}

async function handleMessage(message: { arrivals?: string; watchAll?: true }): Promise<void> {
  if (message.watchAll) await Promise.all(clients.map(watchAll));
  process.send!({ times: arrivals.get(message.arrivals ?? '') ?? [], events: eventCount });
}

process.on('message', (message: Parameters<typeof handleMessage>[0]) => void handleMessage(message));
process.on('disconnect', () => process.exit());

const pendingIndexes = Array.from({ length: Number(count) }, (_, i) => Number(first) + i);
await Promise.all(
  Array.from({ length: START_CONCURRENCY }, async () => {
    for (let i = pendingIndexes.pop(); i !== undefined; i = pendingIndexes.pop()) await start(i);
  }),
);
process.send!({ times: [], events: eventCount });
