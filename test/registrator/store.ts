/** Helpers for the agent tests: a store, and a relay that can interrupt connections to it. */
import { connect, createServer, type Socket } from 'node:net';
import type { Event } from '../../client/index.ts';
import { byteStringToUtf8, type Client } from '../../client/index.ts';
import type { Logger } from '../../lib/log/log.ts';
import { startEmbedded } from '../support/embedded.ts';

export interface RunningStore {
  endpoint: string;
  stop(): Promise<void>;
}

export function startStore(): Promise<RunningStore> {
  return startEmbedded();
}

/**
 * A TCP relay in front of a store. `cut` closes every connection and rejects new connections until `restore` is called.
 */
export interface Relay {
  endpoint: string;
  cut(): void;
  restore(): void;
  close(): Promise<void>;
}

export async function startRelay(target: string, startsOpen = true): Promise<Relay> {
  const [host, port] = target.split(':');
  const sockets = new Set<Socket>();
  let isForwarding = startsOpen;
  const server = createServer((downstream) => {
    if (!isForwarding) {
      downstream.destroy();
      return;
    }
    const upstream = connect(Number(port), host);
    for (const [socket, other] of [
      [downstream, upstream],
      [upstream, downstream],
    ] as const) {
      sockets.add(socket);
      socket.on('error', () => {});
      socket.on('close', () => {
        sockets.delete(socket);
        other.destroy();
      });
      socket.pipe(other);
    }
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const cut = (): void => {
    isForwarding = false;
    for (const socket of sockets) socket.destroy();
  };
  return {
    endpoint: `127.0.0.1:${(server.address() as { port: number }).port}`,
    cut,
    restore() {
      isForwarding = true;
    },
    async close() {
      cut();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

/** Wraps a client to count its transactions, including those that the agent uses to verify its keys. */
export function createCountingClient(client: Client): { client: Client; transactions: () => number } {
  let count = 0;
  const counting = new Proxy(client, {
    get(target, name: keyof Client) {
      if (name === 'txn') count++;
      const value = target[name];
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
  return { client: counting, transactions: () => count };
}

/** Returns the keys, values and leases under a prefix, along with the store revision. */
export async function readContents(
  client: Client,
  prefix: string,
): Promise<{ pairs: Record<string, string>; leases: Set<bigint>; revision: number }> {
  const { kvs, revision } = await client.getPrefix(prefix);
  return {
    pairs: Object.fromEntries(kvs.map((kv) => [byteStringToUtf8(kv.key), Buffer.from(kv.value).toString()])),
    leases: new Set(kvs.map((kv) => kv.lease)),
    revision,
  };
}

/** Records every subsequent event under a prefix as `put key value` or `delete key`. */
export async function recordEvents(client: Client, prefix: string, signal: AbortSignal): Promise<string[]> {
  const lines: string[] = [];
  const { revision } = await client.getPrefix(prefix);
  const watch = client.watch(prefix, { prefix: true, start_revision: revision + 1, signal });
  void (async () => {
    for await (const item of watch) if (item.kind === 'events') lines.push(...item.events.map(formatEvent));
  })();
  return lines;
}

function formatEvent(event: Event): string {
  const key = byteStringToUtf8(event.kv!.key);
  return event.type === 0 ? `put ${key} ${Buffer.from(event.kv!.value).toString()}` : `delete ${key}`;
}

/** Creates a logger that records its messages and reasons. */
export function createRecordingLog(): Logger & { lines: string[]; reasons: string[] } {
  const lines: string[] = [];
  const reasons: string[] = [];
  const record = (level: string) => (fields: { reason?: string }, message: string) => {
    lines.push(`${level} ${message}`);
    if (fields.reason !== undefined) reasons.push(fields.reason);
  };
  return { lines, reasons, debug: record('debug'), info: record('info'), warn: record('warn'), error: record('error') };
}
