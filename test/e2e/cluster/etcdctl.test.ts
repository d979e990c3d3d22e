import { expect, it } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { expectSameCommands } from '../../support/transcripts.ts';
import { memberSession } from './etcdctl-session.ts';

it('the member commands of etcdctl print the same for Roster as for etcd', async (context) => {
  const { etcdctl } = requirePeers(context, 'etcd', 'etcdctl');
  // The sessions run in parallel, because they mostly wait. Both must clean up even if one fails.
  const sessions = [memberSession('etcd', etcdctl), memberSession('roster', etcdctl)];
  await Promise.allSettled(sessions);
  const [expected, actual] = (await Promise.all(sessions)) as [string[], string[]];
  expect(expected.length).toBeGreaterThanOrEqual(60);
  expect(expected.join('\n\n')).toContain('added to cluster');
  expectSameCommands(actual, expected);
  console.log(`${expected.length} etcdctl commands about members: the same output`);
});
