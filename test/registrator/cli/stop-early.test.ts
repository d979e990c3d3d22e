import { EventEmitter } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { freePort } from '../../support/ports.ts';
import { createRecordingLog } from '../store.ts';
import { eventually } from '../wait.ts';

describe('when the Docker engine accepts connections but never responds', () => {
  let directory: string;
  let engine: Server;
  const openSockets = new Set<Socket>();

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-silent-'));
    engine = createServer((socket) => {
      openSockets.add(socket);
      socket.resume().on('close', () => openSockets.delete(socket));
    });
    await new Promise<void>((resolve) => engine.listen(join(directory, 'd.sock'), resolve));
  });
  afterEach(async () => {
    engine.close();
    for (const socket of openSockets) socket.destroy();
    await rm(directory, { recursive: true, force: true });
  });

  it.each([
    ['--dry-run', 'SIGINT', 130],
    ['--dry-run', 'SIGTERM', 143],
    ['explain', 'SIGINT', 130],
    ['--once', 'SIGTERM', 0],
  ])('%s exits on %s with status %i and closes its connections', async (mode, signal, status) => {
    const signals = new EventEmitter();
    const flags = [
      '--docker',
      join(directory, 'd.sock'),
      '--endpoints',
      `127.0.0.1:${await freePort()}`,
      '--ip',
      '10.0.0.7',
    ];
    const args = mode === 'explain' ? [mode, ...flags, 'web'] : [...flags, mode];
    const exited = runRegistrator(args, { env: {}, signals, log: createRecordingLog(), write() {}, writeError() {} });
    await eventually('it asks the engine', () => openSockets.size > 0);
    signals.emit(signal);
    expect(await exited).toBe(status);
    await eventually('all connections are closed', () => openSockets.size === 0);
    expect(signals.eventNames()).toEqual([]);
  });
});
