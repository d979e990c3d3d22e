import { describe, expect, it } from 'vitest';
import { runScript, type Step } from '../../../e2e/etcdctl-script.ts';
import { startEmbedded } from '../../../support/embedded.ts';
import { startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { byTier } from '../../../support/tier.ts';
import { etcdctlV2Runner, rosterctlV2Runner } from '../../run-ctl.ts';
import { type Difference, stripToolSpecificLines } from '../v3/etcdctl-differences.ts';
import { keySteps, userSteps } from './v2-script.ts';

/** Runs the same v2 commands with rosterctl and with `ETCDCTL_API=2 etcdctl`, and compares output and exit codes. */

const etcd = findPeer('etcd-oldest');
const etcdctl = findPeer('etcdctl');

interface Server {
  readonly endpoint: string;
  stop(): Promise<void>;
}

/** The servers that rosterctl runs against. etcdctl always runs against etcd. */
const servers: readonly [string, () => Promise<Server>][] = [
  ['etcd', () => startEtcd(etcd, ['--enable-v2'])],
  ['Roster', () => startEmbedded()],
];

const differences: readonly Difference[] = [
  {
    command: /user add alice:secret$/,
    why: 'etcdctl 3.4 does not notice that the user exists, and sets the password again',
    equal: () => '',
  },
  {
    command: /member remove default$/,
    why: 'rosterctl prints the id, and no link',
    equal: (block) => block.split('\n').at(-2)!,
  },
  {
    command: /member add second/,
    why: 'members are sorted by their random ids',
    equal: (block) => block.replace(/"(\S+=\S+,\S+)"/, (_, list: string) => list.split(',').sort().join(',')),
  },
];

/** Roster grants no permissions to unauthenticated clients (docs/etcd-differences.md). */
const guestRoleDifferences: readonly Difference[] = [
  { command: /^\$ etcdctl set \/app\/x 1$/, why: 'Roster has no guest', equal: () => '' },
  { command: /role (?:revoke|get) guest/, why: 'Roster has no role guest', equal: () => '' },
];

/** Masks values that differ between servers: times and, optionally, indexes. */
function maskVariableOutput(block: string, maskIndexes: boolean): string {
  const text = stripToolSpecificLines(block)
    .replace(/"expiration":"[^"]+"/g, '"expiration":"#"')
    .replace(/("ttl":|TTL: )(?:100|9\d)\b/g, '$1#');
  if (!maskIndexes) return text;
  return text
    .replace(/(Index: |Index":)\d+/g, '$1#')
    .replace(/ \[\d+\]$/gm, ' [#]')
    .replace(/(?<=!= )\d+\]/g, '#]')
    .replace(/\/\d{20}$/gm, '/#');
}

describe.skipIf(etcd === undefined || etcdctl === undefined)('v2 command output matches etcdctl', () => {
  const scripts: readonly [string, readonly Step[]][] = [
    ['for keys, directories, watches and members', keySteps],
    ['for users and roles', userSteps],
  ];
  describe.each(byTier({ ci: servers.slice(1), soak: servers }))('rosterctl on %s', (name, start) => {
    it.each(scripts)('%s', async (_title, steps) => {
      const server = await start();
      try {
        const reference = await startEtcd(etcd, ['--enable-v2']);
        const mask = (block: string) => maskVariableOutput(block, name !== 'etcd');
        const expected = (await runScript(etcdctlV2Runner(etcdctl!), reference.endpoint, steps)).map(mask);
        await reference.stop();
        const actual = (await runScript(rosterctlV2Runner, server.endpoint, steps)).map(mask);
        expect(actual.length).toBe(expected.length);
        for (const [i, block] of expected.entries()) {
          const line = block.split('\n')[0]!;
          const known = name === 'etcd' ? differences : [...differences, ...guestRoleDifferences];
          const normalize = known.find(({ command }) => command.test(line))?.equal ?? ((text: string) => text);
          expect(normalize(actual[i]!)).toBe(normalize(block));
        }
        console.log(`${expected.length} v2 commands on ${name}`);
      } finally {
        await server.stop();
      }
    });
  });
});
