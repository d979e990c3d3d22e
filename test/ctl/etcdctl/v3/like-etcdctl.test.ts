import { describe, expect, it } from 'vitest';
import { adminScript } from '../../../e2e/etcdctl-admin-script.ts';
import { runScript, type Step, script } from '../../../e2e/etcdctl-script.ts';
import { startEmbedded } from '../../../support/embedded.ts';
import { startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { SOAK_ONLY } from '../../../support/tier.ts';
import { expectSameCommands } from '../../../support/transcripts.ts';
import { rosterctlRunner } from '../../run-ctl.ts';
import { differences, stripToolSpecificLines } from './etcdctl-differences.ts';
import { invalidCommandsScript } from './invalid-commands-script.ts';

/**
 * Runs the same commands with rosterctl and Debian's etcdctl, each against its own server, and compares output and exit
 * codes.
 */

const binaries = { etcd: findPeer('etcd-oldest'), etcdctl: findPeer('etcdctl') };
const peers = binaries.etcd && binaries.etcdctl ? { etcd: binaries.etcd, etcdctl: binaries.etcdctl } : undefined;

describe.skipIf(peers === undefined)('rosterctl output matches etcdctl', () => {
  const scripts: readonly [string, readonly Step[]][] = [
    ['for keys, leases, watches and members in every format', script],
    ['for users, roles and maintenance', adminScript],
    ['for invalid commands', invalidCommandsScript],
  ];
  it.each(scripts)('%s', async (_name, steps) => {
    const { etcd, etcdctl } = peers!;
    const [etcdctlServer, rosterctlServer] = await Promise.all([startEtcd(etcd), startEtcd(etcd)]);
    try {
      const expected = (await runScript(etcdctl, etcdctlServer.endpoint, steps)).map(stripToolSpecificLines);
      const actual = (await runScript(rosterctlRunner, rosterctlServer.endpoint, steps)).map(stripToolSpecificLines);
      const different = new Set<string>();
      for (const [i, block] of expected.entries()) {
        const normalize =
          differences.find(({ command }) => command.test(block.split('\n')[0]!))?.equal ?? ((text) => text);
        expect(normalize(actual[i]!)).toBe(normalize(block));
        if (actual[i] !== block) different.add(block.split('\n')[0]!);
      }
      console.log(`${expected.length} commands, ${different.size} with a known difference`);
      expect(actual.length).toBe(expected.length);
    } finally {
      await etcdctlServer.stop();
      await rosterctlServer.stop();
    }
  });
});

describe.skipIf(peers === undefined)('rosterctl output is the same on Roster and etcd', SOAK_ONLY, () => {
  it.each([
    ['for keys, leases, watches and members in every format', script],
    ['for invalid commands', invalidCommandsScript],
  ] as const)('%s', async (_name, steps) => {
    const { etcd } = peers!;
    const [etcdServer, rosterServer] = [await startEtcd(etcd), await startEmbedded()];
    try {
      const expected = await runScript(rosterctlRunner, etcdServer.endpoint, steps);
      const actual = await runScript(rosterctlRunner, rosterServer.endpoint, steps);
      // Endpoint status is expected to differ between servers.
      const filterComparable = (blocks: string[]) =>
        blocks.map(stripToolSpecificLines).filter((block) => !/^\$ etcdctl endpoint status/.test(block));
      expectSameCommands(filterComparable(actual), filterComparable(expected));
    } finally {
      await etcdServer.stop();
      await rosterServer.stop();
    }
  });
});
