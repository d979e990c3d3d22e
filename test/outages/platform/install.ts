/** Replaces time, randomness, sockets and files for the rest of this process. Only a worker may call it. */
import crypto from 'node:crypto';
import http2 from 'node:http2';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import tls from 'node:tls';
import { Prng } from '../../../core/util/prng.ts';
import { installFiles, resetFiles } from './files.ts';
import { Session } from './http2-session.ts';
import { resetNetwork } from './network.ts';
import { Socket } from './socket.ts';
import { installTimers } from './timers.ts';

let prng = new Prng(0);

/** Must be called before the product is imported, because some modules keep references to timers. */
export function installPlatform(): void {
  installTimers();
  installFiles();
  process.hrtime.bigint = () => BigInt(Math.round(performance.now() * 1e6));
  // The library has no log, and warns of each hold this way.
  process.emitWarning = () => {};
  Math.random = () => prng.float();
  Object.assign(crypto, {
    randomBytes: (size: number) => Buffer.from(Array.from({ length: size }, () => prng.int(256))),
    randomUUID: () => crypto.randomBytes(16).toString('hex'),
  });
  const connect = (target: ConstructorParameters<typeof Socket>[0]) => new Socket(target);
  Object.assign(net, { connect, createConnection: connect });
  Object.assign(tls, { connect });
  Object.assign(http2, {
    connect: (_url: string, options: { createConnection(): Socket }) => new Session(options.createConnection()),
  });
  syncBuiltinESMExports();
  // The client would connect to a proxy through the real network.
  for (const name of Object.keys(process.env)) if (/_proxy$/i.test(name)) delete process.env[name];
}

export function resetPlatform(seed: number): void {
  prng = new Prng(-seed);
  resetNetwork();
  resetFiles();
}
