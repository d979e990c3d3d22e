import { describe, expect, it } from 'vitest';
import { startEtcd } from '../support/etcd.ts';
import { requirePeers } from '../support/peers.ts';
import { startRoster } from '../support/roster.ts';
import { expectSameCommands } from '../support/transcripts.ts';
import { adminScript, stricterCommands } from './etcdctl-admin-script.ts';
import { runScript, script } from './etcdctl-script.ts';

describe('etcdctl', () => {
  it('prints the same output against Roster and etcd for users, roles and maintenance', async (context) => {
    const { 'etcd-oldest': etcd, etcdctl } = requirePeers(context, 'etcd-oldest', 'etcdctl');
    const reference = await startEtcd(etcd);
    const roster = await startRoster();
    try {
      const etcdTranscript = await runScript(etcdctl, reference.endpoint, adminScript);
      const actual = await runScript(etcdctl, roster.endpoint, adminScript);
      // Where Roster is stricter, check only its error message.
      const expected = etcdTranscript.map((block, i) => {
        const message = stricterCommands.get(/^\$ etcdctl (.*)/.exec(block)![1]!);
        if (message === undefined) return block;
        expect(block, 'no difference any more').not.toContain(message);
        expect(actual[i]).toContain(message);
        return actual[i]!;
      });
      expect(expected.join('\n\n')).toContain('Authentication Enabled');
      expectSameCommands(actual, expected);
      console.log(
        `${expected.length} etcdctl commands of an administrator: the same output, ${stricterCommands.size} of them refused to others`,
      );
    } finally {
      await reference.stop();
      await roster.stop();
    }
  });

  it('prints the same output against Roster and etcd for keys, watches and leases', async (context) => {
    const { 'etcd-oldest': etcd, etcdctl } = requirePeers(context, 'etcd-oldest', 'etcdctl');
    const reference = await startEtcd(etcd);
    const roster = await startRoster();
    try {
      const expected = await runScript(etcdctl, reference.endpoint);
      const actual = await runScript(etcdctl, roster.endpoint);
      expect(script.length).toBeGreaterThanOrEqual(60);
      expect(expected.join('\n\n')).toContain('compacted revision 10');
      expectSameCommands(actual, expected);
      console.log(`${expected.length} etcdctl commands: the same output`);
    } finally {
      await reference.stop();
      await roster.stop();
    }
  });
});
