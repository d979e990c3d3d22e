/** The probes that run without being configured: for a wrapped command's port, and for an instance with routes. */
import { connect } from 'node:net';
import { findLocalError } from '../lib/net/local-errors.ts';
import { findUnusedAddress, locateAddress } from '../lib/net/interfaces.ts';
import { coversAddress, readListeners, type TcpEndpoint } from '../lib/net/tcp-table.ts';
import { formatEndpoint } from '../model/services/instance.ts';
import { InconclusiveResult, type Probe } from './check.ts';
import { tcpProbe } from './probes.ts';
import { type Resolver, resolveAnyAddress } from './resolver.ts';

/** Passes while a process on this host listens. It avoids connecting, because MySQL blocks hosts that send nothing. */
export function commandPortProbe({ ip, port }: TcpEndpoint): Probe {
  const probe = tcpProbe({ host: ip, port, tls: false, skipVerify: false }, resolveAnyAddress);
  return {
    text: probe.text,
    async run(timeoutMs) {
      const listeners = await readListeners();
      if (!listeners?.some((listener) => listener.port === port && coversAddress(listener, ip)))
        await probe.run(timeoutMs);
    },
  };
}

export interface ProbedContainer {
  /** The container's own addresses and port. There are none on the host network. */
  readonly addresses: readonly TcpEndpoint[];
  /** Its first process, as the engine's host numbers it. */
  readonly pid: number | undefined;
  /** Unix time in milliseconds, or NaN if unknown. */
  readonly startedMs: number;
}

export type ConnectOutcome = 'accepted' | 'refused' | 'unknown';

/** The probe's view of the network. */
export interface ProbeNetwork {
  /** A connection that the peer closes within `holdMs`, without sending anything, counts as refused. */
  connect(address: TcpEndpoint, timeoutMs: number, holdMs: number): Promise<ConnectOutcome>;
  readListeners(pid?: number): Promise<readonly TcpEndpoint[] | undefined>;
  readonly locate: typeof locateAddress;
  readonly findUnusedAddress: typeof findUnusedAddress;
}

/**
 * Docker's userland proxy accepts a connection, and closes it if the container refuses. An HTTP server instead waits for
 * a request. The wait is short while the instance is healthy, because it can occupy a single-threaded server.
 */
export const PROXY_HOLD_MS = { admission: 1_000, healthy: 10 } as const;
/** A container that has been running for this long when it is first probed may be serving behind a firewall. */
export const NEW_CONTAINER_MS = 300_000;
/** This host's own firewall rejects a connection at once. */
const LOCAL_REJECT_MS = 50;

/** Fails only if nothing listens. The result is inconclusive if the agent may merely be unable to reach the instance. */
export function refusalProbe(
  target: TcpEndpoint,
  container: ProbedContainer | undefined,
  network: ProbeNetwork,
): Probe {
  const address = { ip: target.ip, port: target.port };
  const ownAddresses = container?.addresses ?? [];
  const isRegistered = ({ ip, port }: TcpEndpoint): boolean => ip === address.ip && port === address.port;
  const isPublished = ownAddresses.length > 0 && !ownAddresses.some(isRegistered);
  let hasAccepted = false;
  /** Whether a refusal counts if no socket table can confirm it. */
  let isRefusalTrusted = container !== undefined && Date.now() - container.startedMs < NEW_CONTAINER_MS;
  let lastOutcome: ConnectOutcome = 'unknown';

  async function connectToInstance(timeoutMs: number): Promise<ConnectOutcome> {
    if (!isPublished) return network.connect(address, timeoutMs, 0);
    const own = ownAddresses.find(({ ip }) => network.locate(ip) === 'attached');
    const direct = own === undefined ? 'unknown' : await network.connect(own, timeoutMs / 2, 0);
    if (direct === 'accepted') return direct;
    // With a remote or rootless engine, the container's address can belong to another container on this host.
    const holdMs = PROXY_HOLD_MS[lastOutcome === 'accepted' && direct === 'unknown' ? 'healthy' : 'admission'];
    const published = await network.connect(address, timeoutMs / 2, holdMs);
    return published === 'unknown' ? direct : published;
  }

  /** Only a firewall refuses a connection to an address that no one has. */
  async function isFirewalled(): Promise<boolean> {
    const [unused] = ownAddresses.flatMap(({ ip, port }) => {
      const found = network.findUnusedAddress(ip);
      return found === undefined ? [] : { ip: found, port };
    });
    return unused !== undefined && (await network.connect(unused, LOCAL_REJECT_MS, 0)) === 'refused';
  }

  /** A firewall that rejects the agent looks like a closed port, and so does address translation for other hosts. */
  async function isPortClosed(): Promise<boolean> {
    if (ownAddresses.length > 0) {
      const listeners = container?.pid ? await network.readListeners(container.pid) : undefined;
      if (listeners === undefined) return isRefusalTrusted && !(await isFirewalled());
      return !ownAddresses.some(({ ip, port }) => listeners.some((it) => it.port === port && coversAddress(it, ip)));
    }
    if (network.locate(address.ip) !== 'own') return isRefusalTrusted;
    const listeners = ((await network.readListeners()) ?? []).filter(({ port }) => port === address.port);
    return !listeners.some((listener) => !hasAccepted || coversAddress(listener, address.ip));
  }

  return {
    text: `tcp ${formatEndpoint(address)} (default check)`,
    details: container,
    async run(timeoutMs) {
      const outcome = await connectToInstance(timeoutMs);
      lastOutcome = outcome === 'refused' && !(await isPortClosed()) ? 'unknown' : outcome;
      if (lastOutcome === 'unknown') throw new InconclusiveResult('the agent cannot reach the instance');
      if (lastOutcome === 'refused')
        throw new Error(`connection refused on port ${ownAddresses[0]?.port ?? address.port}`);
      hasAccepted = isRefusalTrusted = true;
    },
    save: () => ({ result: { warning: !hasAccepted, output: '' } }),
    restore({ health, result }) {
      hasAccepted = result?.warning === false;
      isRefusalTrusted ||= hasAccepted || health === 'failing';
    },
  };
}

export function createProbeNetwork(resolve: Resolver): ProbeNetwork {
  return {
    async connect(address, timeoutMs, holdMs) {
      const isAllowed = await resolve(address.ip).then(Boolean, () => false);
      return isAllowed ? connectAndHold(address, timeoutMs, holdMs) : 'unknown';
    },
    readListeners,
    locate: locateAddress,
    findUnusedAddress,
  };
}

function connectAndHold({ ip, port }: TcpEndpoint, timeoutMs: number, holdMs: number): Promise<ConnectOutcome> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: ip, port });
    let timer: NodeJS.Timeout | undefined;
    const accept = (): void => {
      resolve('accepted');
      // Close with FIN, because many servers log a reset as an error.
      socket.end();
    };
    // After a stall of this process, timers run before the events that arrived in the meantime.
    socket.setTimeout(timeoutMs, () => setImmediate(() => socket.destroy()));
    socket.once('connect', () => {
      socket.setTimeout(timeoutMs + holdMs);
      if (holdMs === 0) accept();
      else timer = setTimeout(() => setImmediate(accept), holdMs);
    });
    socket.once('data', accept).once('end', () => resolve('refused'));
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (findLocalError(error) !== undefined) reject(error);
      else if (error.code === 'ECONNREFUSED' || (holdMs > 0 && error.code === 'ECONNRESET')) resolve('refused');
    });
    socket.once('close', () => {
      clearTimeout(timer);
      resolve('unknown');
    });
  });
}
