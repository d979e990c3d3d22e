/**
 * `rosterd/embedded`: runs members inside another application, mainly for its tests. Members listen on TCP so that any
 * client can connect, but only on 127.0.0.1.
 */
import { createServer } from 'node:net';
import { createOptionNameCheck, invalidOption } from '../../../client/kv/call-options.ts';
import { startListening } from '../../../lib/net/listen.ts';
import { createLogger } from '../../config/log.ts';
import { readServeFlags } from '../../config/serve-flags.ts';
import { startServer } from '../serve/serve.ts';

/** Keeps everything in memory until the member stops. */
const IN_MEMORY = ':memory:';
const HOST = '127.0.0.1';
/** Another process may grab a port after it is chosen but before it is bound. */
const ATTEMPTS_MAX = 5;
/** Short timeouts are safe here: members in one process stall together, so they do not mistake each other for dead. */
const CLUSTER_TIMING_FLAGS: Flags = { 'heartbeat-interval': 20, 'election-timeout': 200 };

/** `roster serve` flags without the leading dashes, such as `{ 'max-txn-ops': 500 }`. */
export type Flags = Readonly<Record<string, string | number | boolean>>;

/** Options for `startNode`. */
export interface NodeOptions {
  /** The data directory, or `:memory:` (the default) to persist nothing. */
  dataDir?: string;
  /** The client port. Defaults to any free port. */
  port?: number;
  /** Additional `roster serve` flags for the member. */
  flags?: Flags;
}

/** Options for `startCluster`. */
export interface ClusterOptions {
  /** Number of members. Default 3. */
  size?: number;
  /** Additional `roster serve` flags for every member. */
  flags?: Flags;
}

/** A running member. */
export interface EmbeddedNode extends AsyncDisposable {
  /** The member name: `default` for a single member, or `m1`, `m2` and so on in a cluster. */
  readonly name: string;
  /** The client endpoint, as `127.0.0.1:port`. */
  readonly endpoint: string;
  /** Finishes in-flight calls and stops the member. In-memory data is lost. */
  stop(): Promise<void>;
}

/** A running in-memory cluster. */
export interface EmbeddedCluster extends AsyncDisposable {
  /** The individual members. Stop one to test failover. */
  readonly members: readonly EmbeddedNode[];
  /** The client endpoint of each member, to pass to `connect`. */
  readonly endpoints: readonly string[];
  /** Stops all members. Their data is lost. */
  stop(): Promise<void>;
}

/** Rejects unknown option names, because a typo could silently select a different data directory. */
const checkNodeOptionNames = createOptionNameCheck<NodeOptions>(
  { dataDir: 'data', port: 'data', flags: 'data' },
  { dataDir: ['path'] },
);
const checkClusterOptionNames = createOptionNameCheck<ClusterOptions>(
  { size: 'data', flags: 'data' },
  { size: ['members', 'nodes'] },
);

/** Starts a single-member cluster. Resolves once it is serving clients. */
export async function startNode(options: NodeOptions = {}): Promise<EmbeddedNode> {
  checkNodeOptionNames('startNode', options);
  const { dataDir = IN_MEMORY, port, flags = {} } = options;
  if (port !== undefined && !(Number(port) >= 0 && Number(port) <= 65_535)) throw invalidOption('port', 'a port', port);
  return withFreePorts(port === undefined ? 1 : 0, ([free]) => {
    // No other member will join.
    const peers = { 'listen-peer-urls': `http://${HOST}:0` };
    return startMember('default', port ?? free!, dataDir, { ...peers, ...flags });
  });
}

/** Starts an in-memory cluster. Resolves once all members are serving clients. */
export async function startCluster(options: ClusterOptions = {}): Promise<EmbeddedCluster> {
  checkClusterOptionNames('startCluster', options);
  const { size = 3, flags = {} } = options;
  if (!Number.isInteger(size) || size < 1) throw invalidOption('size', 'a positive integer', size);
  return withFreePorts(2 * size, async (ports) => {
    const specs = Array.from({ length: size }, (_, index) => ({
      name: `m${index + 1}`,
      port: ports[index]!,
      peerUrl: `http://${HOST}:${ports[size + index]}`,
    }));
    const initialCluster = specs.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
    const starts = await Promise.allSettled(
      specs.map(({ name, port, peerUrl }) => {
        const peers = {
          'listen-peer-urls': peerUrl,
          'initial-advertise-peer-urls': peerUrl,
          'initial-cluster': initialCluster,
        };
        return startMember(name, port, IN_MEMORY, { ...CLUSTER_TIMING_FLAGS, ...peers, ...flags });
      }),
    );
    const members = starts.flatMap((start) => (start.status === 'fulfilled' ? [start.value] : []));
    const stop = async () => {
      // Stop sequentially: each member waits for its pending requests, which need a quorum.
      for (const member of members) await member.stop();
    };
    const failure = starts.find((start) => start.status === 'rejected');
    if (failure !== undefined) {
      await stop();
      throw failure.reason;
    }
    return { members, endpoints: members.map(({ endpoint }) => endpoint), stop, [Symbol.asyncDispose]: stop };
  });
}

async function startMember(name: string, port: number, dataDir: string, extraFlags: Flags): Promise<EmbeddedNode> {
  const endpoint = `${HOST}:${port}`;
  const url = `http://${endpoint}`;
  const flags: Flags = {
    name,
    'data-dir': dataDir,
    'listen-client-urls': url,
    'advertise-client-urls': url,
    'log-level': 'error',
    ...extraFlags,
  };
  const values = readServeFlags(
    Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
    {},
  );
  const log = createLogger({ level: values['log-level'], format: values['log-format'] });
  const server = await startServer(values, log, undefined, { inMemory: dataDir === IN_MEMORY });
  const stop = () => server.stop();
  return { name, endpoint, stop, [Symbol.asyncDispose]: stop };
}

/** Calls `start` with free ports, retrying with new ones if a port is taken before `start` binds it. */
async function withFreePorts<T>(count: number, start: (ports: number[]) => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await start(await findFreePorts(count));
    } catch (error) {
      if (attempt === ATTEMPTS_MAX || count === 0 || !String(error).includes('EADDRINUSE')) throw error;
    }
  }
}

/** Keeps every port bound until all have been allocated, so that they are distinct. */
async function findFreePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer());
  const ports = await Promise.all(servers.map((server) => startListening(server, { host: HOST, port: 0 })));
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}
