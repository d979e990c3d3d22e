/** In-memory storage for a new member. All data is lost when the member stops. */
import { randomBytes } from 'node:crypto';
import { createStateMachine } from '../../../core/apply/create.ts';
import { createWal } from '../../../core/log/open.ts';
import type { Wal } from '../../../core/log/wal.ts';
import { fromCallback } from '../../storage/disk/from-callback.ts';
import { MemoryBackend } from '../../storage/memory/memory-backend.ts';
import { MemoryLog } from '../../storage/memory/memory-log.ts';
import { MemoryLocation, MemoryStaging } from '../../storage/memory/memory-staging.ts';
import type { StorageOptions } from './open-storage.ts';
import type { Storage } from './storage.ts';
import { writeBootstrap } from './write-bootstrap.ts';

/** The log alternates between two files of this size. */
const SEGMENT_BYTES = 8 * 1024 * 1024;

export async function openMemoryStorage({
  bootstrap,
  clock,
  limits,
}: Pick<StorageOptions, 'bootstrap' | 'clock' | 'limits'>): Promise<Storage> {
  const location = new MemoryLocation();
  const backend = new MemoryBackend(setImmediate, location.disk);
  const machine = createStateMachine({ backend, staging: new MemoryStaging(location, setImmediate), clock, limits });
  for (const _ of machine.restore()) {
    // There is nothing to restore, but the state machine must still run its restore step.
  }
  const initial = await bootstrap();
  await writeBootstrap(machine, initial);
  const { identity } = initial;
  const owner = { ...identity, nonce: randomBytes(8).readBigUInt64BE() };
  const empty = { kind: 'empty', leftovers: [] } as const;
  const wal = await fromCallback<Wal>((done) =>
    createWal(new MemoryLog(), empty, owner, { segmentBytes: SEGMENT_BYTES }, done),
  );
  return {
    directory: undefined,
    machine,
    wal,
    identity,
    isNew: true,
    hasInitialRetention: initial.voters.length > 0,
    recovered: { hardState: undefined, prevIndex: 0, prevTerm: 0, entries: [] },
    space: { availableBytes: Number.POSITIVE_INFINITY, isFull: false, fits: () => true, refresh: async () => {} },
    stopWaitingForSpace() {},
    async close() {},
  };
}
