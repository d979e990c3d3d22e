import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { hasHostMachineId } from '../../../lib/host/machine-id.ts';
import { handOverLeases, inheritLeases } from '../../../registrator/agent/state/lease-handover.ts';
import { resolveNodeId } from '../../../registrator/cli/flags/node-id.ts';

describe('node ID', () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-node-id-'));
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  it('defaults to the hostname unless one is specified', () => {
    expect(resolveNodeId(undefined, undefined, 'h1')).toBe('h1');
    expect(resolveNodeId('n1', undefined, 'h1')).toBe('n1');
  });

  it('persists in the state directory across hostname changes until a new ID is specified', () => {
    const state = join(directory, 'new');
    expect(resolveNodeId(undefined, state, 'h1')).toBe('h1');
    expect(resolveNodeId(undefined, state, 'h2')).toBe('h1');
    expect(resolveNodeId('n1', state, 'h2')).toBe('n1');
    expect(resolveNodeId(undefined, state, 'h3')).toBe('n1');
  });

  const boot = (host: string, machineId: string, explicitId?: string): string =>
    resolveNodeId(explicitId, directory, host, { machineId });

  it("is replaced on a cloned disk, and the original's leases are discarded", async () => {
    boot('template', 'm1');
    await handOverLeases(directory, [7n]);
    // The clone may not get its hostname until after its first boot.
    expect([boot('template', 'm2'), boot('vm2', 'm2'), boot('renamed', 'm2')]).toEqual(['template', 'vm2', 'vm2']);
    expect((await inheritLeases(directory)).leases).toEqual([]);
  });

  it('survives a rename, a new machine ID, and a move with --hostname', () => {
    const ids = [boot('h1', 'm1'), boot('h2', 'm1'), boot('h2', 'm2'), boot('h3', 'm3', 'h1'), boot('h3', 'm3')];
    expect(ids).toEqual(Array(5).fill('h1'));
  });

  it('is kept if its origin file is unreadable', async () => {
    boot('h1', 'm1');
    await writeFile(join(directory, 'node-origin'), '');
    expect(boot('h2', 'm2')).toBe('h1');
  });

  it('is rewritten if a power loss left the file empty', async () => {
    await writeFile(join(directory, 'node-id'), '');
    expect(resolveNodeId(undefined, directory, 'h1')).toBe('h1');
    expect(resolveNodeId(undefined, directory, 'h2')).toBe('h1');
  });

  it('is rejected if the stored value is not valid in a key or the directory is unusable', async () => {
    await writeFile(join(directory, 'node-id'), 'a/b\n');
    expect(() => resolveNodeId(undefined, directory, 'h1')).toThrow(
      /node-id does not contain a valid node ID; fix or remove the file/,
    );
    expect(await readFile(join(directory, 'node-id'), 'utf8')).toBe('a/b\n');
    expect(() => resolveNodeId(undefined, join(directory, 'node-id'), 'h1')).toThrow(
      /--state-dir: cannot read the node ID/,
    );
  });
});

it("trusts a container's machine ID only if it is mounted from the host", () => {
  const image = '1 0 0:40 / / rw - overlay overlay rw\n';
  const mounts = [
    '',
    '2 1 8:1 /etc/machine-id /etc/machine-id ro - ext4',
    '2 1 0:41 /machine-id /etc/machine-id ro - tmpfs',
  ];
  expect(mounts.map((mount) => hasHostMachineId(image + mount))).toEqual([false, true, false]);
});
