import net from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';

/** A TCP proxy that can delay server responses, drop all data while keeping connections open, or close connections. */
export interface FaultProxy {
  /** `127.0.0.1:port` to connect to. */
  readonly endpoint: string;
  /** The upstream address for new connections. */
  target: string;
  answerDelayMs: number;
  /** Whether to drop all data in both directions. A connection that has lost data never delivers any more. */
  silent: boolean;
  /** Whether to close new connections immediately. */
  refuses: boolean;
  /** Number of response chunks delivered to clients. */
  readonly answers: number;
  /** Closes all connections immediately, discarding in-flight data. */
  cut(): void;
  /** Half-closes all connections, so that nothing more is sent to `side`. */
  halfClose(side: 'client' | 'server'): void;
  close(): Promise<void>;
}

/** `onData` observes all traffic in both directions. */
export async function startFaultProxy(
  target: string,
  onData?: (chunk: Buffer, from: net.Socket) => void,
): Promise<FaultProxy> {
  const pairs = new Set<{ client: net.Socket; server: net.Socket }>();
  const listener = net.createServer({ allowHalfOpen: true }, (client) => {
    if (proxy.refuses) {
      client.destroy();
      return;
    }
    const [host, port] = proxy.target.split(':');
    const server = net.connect({ host, port: Number(port), allowHalfOpen: true });
    const pair = { client, server };
    pairs.add(pair);
    for (const socket of [client, server]) {
      socket.on('error', () => {});
      socket.on('data', (chunk: Buffer) => onData?.(chunk, socket));
    }
    let hasLostData = false;
    const isSilent = () => {
      hasLostData ||= proxy.silent;
      return hasLostData;
    };
    let responseQueue = Promise.resolve();
    /** Runs `action` after the delay, preserving call order even if the delay changes. */
    const enqueueForClient = (action: () => void) => {
      const dueMs = performance.now() + proxy.answerDelayMs;
      responseQueue = responseQueue.then(async () => {
        if (performance.now() < dueMs) await delay(dueMs - performance.now());
        action();
      });
    };
    client.on('data', (chunk) => {
      if (!isSilent() && server.writable) server.write(chunk);
    });
    server.on('data', (chunk) => {
      enqueueForClient(() => {
        if (isSilent() || !client.writable) return;
        proxy.answers++;
        client.write(chunk);
      });
    });
    client.on('end', () => server.end());
    server.on('end', () => enqueueForClient(() => client.end()));
    client.on('close', () => {
      pairs.delete(pair);
      server.destroy();
    });
    server.on('close', () => enqueueForClient(() => client.destroy()));
  });
  await new Promise<void>((resolve) => {
    listener.listen(0, '127.0.0.1', resolve);
  });
  const proxy: FaultProxy & { answers: number } = {
    endpoint: `127.0.0.1:${(listener.address() as net.AddressInfo).port}`,
    target,
    answerDelayMs: 0,
    silent: false,
    refuses: false,
    answers: 0,
    cut() {
      for (const { client, server } of pairs) for (const socket of [client, server]) socket.destroy();
    },
    halfClose(side) {
      for (const pair of pairs) pair[side].end();
    },
    async close() {
      proxy.cut();
      await new Promise((resolve) => {
        listener.close(resolve);
      });
    },
  };
  return proxy;
}

/** One proxy per cluster member. Settings and operations apply to all of them. */
export interface FaultProxyGroup extends Omit<FaultProxy, 'endpoint' | 'target'> {
  readonly endpoints: readonly string[];
  readonly lines: readonly FaultProxy[];
}

export async function startFaultProxies(targets: readonly string[]): Promise<FaultProxyGroup> {
  const lines = await Promise.all(targets.map((target) => startFaultProxy(target)));
  const set = <Name extends 'answerDelayMs' | 'silent' | 'refuses'>(name: Name, value: FaultProxy[Name]) => {
    for (const proxy of lines) proxy[name] = value;
  };
  return {
    lines,
    endpoints: lines.map(({ endpoint }) => endpoint),
    get answerDelayMs() {
      return lines[0]!.answerDelayMs;
    },
    set answerDelayMs(ms) {
      set('answerDelayMs', ms);
    },
    get silent() {
      return lines[0]!.silent;
    },
    set silent(silent) {
      set('silent', silent);
    },
    get refuses() {
      return lines[0]!.refuses;
    },
    set refuses(refuses) {
      set('refuses', refuses);
    },
    get answers() {
      return lines.reduce((sum, { answers }) => sum + answers, 0);
    },
    cut() {
      for (const proxy of lines) proxy.cut();
    },
    halfClose(side) {
      for (const proxy of lines) proxy.halfClose(side);
    },
    async close() {
      await Promise.all(lines.map((proxy) => proxy.close()));
    },
  };
}
