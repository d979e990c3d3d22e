import { EventEmitter } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { freePort } from '../../support/ports.ts';
import { recordingLog } from '../store.ts';
import { eventually } from '../wait.ts';

describe('when the Docker engine accepts connections but never responds', () => {
  let folder: string;
  let engine: Server;
  const open = new Set<Socket>();

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'roster-silent-'));
    engine = createServer((socket) => {
      open.add(socket);
      socket.resume().on('close', () => open.delete(socket));
    });
    await new Promise<void>((resolve) => engine.listen(join(folder, 'd.sock'), resolve));
  });
  afterEach(async () => {
    engine.close();
    for (const socket of open) socket.destroy();
    await rm(folder, { recursive: true, force: true });
  });

  it.each([
    ['--dry-run', 'SIGINT', 130],
    ['--dry-run', 'SIGTERM', 143],
    ['explain', 'SIGINT', 130],
    ['--once', 'SIGTERM', 0],
  ])('%s exits on %s with status %i and closes its connections', async (mode, signal, status) => {
    const signals = new EventEmitter();
    const words = [
      '--docker',
      join(folder, 'd.sock'),
      '--endpoints',
      `127.0.0.1:${await freePort()}`,
      '--ip',
      '10.0.0.7',
    ];
    const all = mode === 'explain' ? [mode, ...words, 'web'] : [...words, mode];
    const ended = runRegistrator(all, { env: {}, signals, log: recordingLog(), write() {}, writeError() {} });
    await eventually('it asks the engine', () => open.size > 0);
    signals.emit(signal);
    expect(await ended).toBe(status);
    await eventually('all connections are closed', () => open.size === 0);
    expect(signals.eventNames()).toEqual([]);
  });
});
