import { expect, it } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { expectSameCommands } from '../../support/transcripts.ts';
import { runMemberSession } from './etcdctl-session.ts';

it('etcdctl member commands print the same output for Roster as for etcd', async (context) => {
  const { etcdctl } = requirePeers(context, 'etcd-oldest', 'etcdctl');
  // Run the sessions in parallel, because they spend most of their time waiting. Both must clean up even if one fails.
  const sessions = [runMemberSession('etcd', etcdctl), runMemberSession('roster', etcdctl)];
  await Promise.allSettled(sessions);
  const [expected, actual] = (await Promise.all(sessions)) as [string[], string[]];
  expect(expected.length).toBeGreaterThanOrEqual(60);
  expect(expected.join('\n\n')).toContain('added to cluster');
  expectSameCommands(actual, expected);
  console.log(`${expected.length} etcdctl commands about members: the same output`);
});
