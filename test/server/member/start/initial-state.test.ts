import { describe, expect, it } from 'vitest';
import { createStateMachine } from '../../../../core/apply/create.ts';
import { createConfState } from '../../../../core/raft/conf-change.ts';
import type { Member } from '../../../../core/wire/messages.ts';
import { clearIncompleteBootstrap, writeBootstrap } from '../../../../server/member/start/write-bootstrap.ts';
import { MemoryBackend } from '../../../../server/storage/memory/memory-backend.ts';

const member = (ID: bigint): Member => ({ ID, name: 'm', peerURLs: ['http://a:1'], clientURLs: [], isLearner: false });
const createBootstrap = (...ids: bigint[]) => ({
  identity: { memberId: 1n, clusterId: 2n },
  members: ids.map(member),
  voters: ids,
});

function restoreMachine(backend: MemoryBackend) {
  const machine = createStateMachine({ backend, clock: { nowMs: () => 0 } });
  for (const _step of machine.restore());
  return machine;
}

describe("a member's initial state", () => {
  it('is durable once it is written', async () => {
    const backend = new MemoryBackend(setImmediate);
    await writeBootstrap(restoreMachine(backend), createBootstrap(1n, 3n));
    const restored = restoreMachine(new MemoryBackend(setImmediate, backend.disk));
    expect(restored.membership.members.map(({ ID }) => ID)).toEqual([1n, 3n]);
    expect(restored.confState).toEqual(createConfState([1n, 3n]));
    expect(restored.appliedIndex).toBe(0);
  });

  it('is rewritten on the next startup if there is no log yet', async () => {
    const backend = new MemoryBackend(setImmediate);
    await writeBootstrap(restoreMachine(backend), createBootstrap(1n, 3n));
    const restartedBackend = new MemoryBackend(setImmediate, backend.disk);
    clearIncompleteBootstrap(restartedBackend);
    await writeBootstrap(restoreMachine(restartedBackend), createBootstrap(5n));
    const restored = restoreMachine(new MemoryBackend(setImmediate, backend.disk));
    expect(restored.membership.members.map(({ ID }) => ID)).toEqual([5n]);
    expect(restored.confState).toEqual(createConfState([5n]));
  });

  it('is kept once an entry has been applied', async () => {
    const backend = new MemoryBackend(setImmediate);
    const machine = restoreMachine(backend);
    await writeBootstrap(machine, createBootstrap(1n));
    machine.apply(1, 1, undefined);
    await new Promise((resolve) => machine.commit(resolve));
    clearIncompleteBootstrap(backend);
    expect(restoreMachine(backend).membership.members).toHaveLength(1);
  });
});
