/** Replaces time, randomness, sockets and files for the lifetime of this process. Use it only in a worker. */
import crypto from 'node:crypto';
import http2 from 'node:http2';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import os from 'node:os';
import tls from 'node:tls';
import { crc32 } from '../../../../core/util/crc32.ts';
import { Prng } from '../../../../core/util/prng.ts';
import { installFiles, resetFiles } from './files.ts';
import { Session } from './http2-session.ts';
import { resetNetwork } from './network.ts';
import { currentProcess } from './scheduler.ts';
import { Socket } from './socket.ts';
import { installTimers } from './timers.ts';

let runSeed = 0;
const generators = new Map<string, Prng>();

/** Each host has its own generator, so changing one application does not affect the timing of the others. */
function getHostPrng(): Prng {
  const host = currentProcess()?.host ?? '';
  const prng = generators.get(host) ?? new Prng(-(runSeed * 2 ** 16 + (crc32(Buffer.from(host)) % 2 ** 16)));
  generators.set(host, prng);
  return prng;
}

/** Must be called before the product code is imported, because some modules capture references to timers. */
export function installPlatform(): void {
  installTimers();
  installFiles();
  process.hrtime.bigint = () => BigInt(Math.round(performance.now() * 1e6));
  // The client library has no logger and emits a process warning for each hold.
  process.emitWarning = () => {};
  Math.random = () => getHostPrng().float();
  Object.assign(os, { hostname: () => currentProcess().host, networkInterfaces: () => ({}) });
  Object.assign(crypto, {
    randomBytes: (size: number) => Buffer.from(Array.from({ length: size }, () => getHostPrng().int(256))),
    randomUUID: () => crypto.randomBytes(16).toString('hex'),
  });
  const connect = (target: ConstructorParameters<typeof Socket>[0]) => new Socket(target);
  Object.assign(net, { connect, createConnection: connect });
  Object.assign(tls, { connect });
  Object.assign(http2, {
    connect: (_url: string, options: { createConnection(): Socket }) => new Session(options.createConnection()),
  });
  syncBuiltinESMExports();
  // Otherwise the client would connect to a proxy over the real network.
  for (const name of Object.keys(process.env)) if (/_proxy$/i.test(name)) delete process.env[name];
}

export function resetPlatform(seed: number): void {
  runSeed = seed;
  generators.clear();
  resetNetwork();
  resetFiles();
}
