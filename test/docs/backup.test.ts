import { it } from 'vitest';
import { freePort } from '../support/ports.ts';
import { startRoster } from '../support/roster.ts';
import { followPage, formatWaitLoop } from './pages.ts';

it('the commands on the backup page work as written', async () => {
  const store = await startRoster();
  const putAndAwaitArchive = (value: string) =>
    `rosterctl put color ${value} > /dev/null; ${formatWaitLoop(`grep -q ${value} /backups/changes-*`)}`;
  // The timestamp in a snapshot's name is rounded up to a whole second.
  const waitPastSnapshotTime = formatWaitLoop(
    '[[ snapshot-$(date -u +%Y%m%dT%H%M%SZ) > $(cd /backups; ls snapshot-*) ]]',
  );
  try {
    await followPage('docs/backup.md', {
      endpoint: store.endpoint,
      replace: {
        '/backups': 'scheduled',
        '/var/lib/roster': 'member',
        ':2380': `:${await freePort()}`,
        '20260131T120000Z-1234': '*',
        '2026-01-31T12:34:56Z': '$(cat moment)',
      },
      steps: {
        'rosterctl backup backups': {
          expectedOutput: /^saved snapshot-.*\nrestored backups\/snapshot-.* into restored: /,
        },
        'rosterctl backup /backups --every': {
          background: { 'rosterctl backup': 'ls /backups/snapshot-*.db' },
          after: `${waitPastSnapshotTime}; ${putAndAwaitArchive('green')}; date -u +%FT%T.%3NZ > moment; ${putAndAwaitArchive('blue')}; finish`,
          expectedOutput: /^saved snapshot-.*: revision 0,/,
        },
        'rosterctl snapshot restore /backups/snapshot-': {
          after: 'rm -r /var/lib/roster',
          expectedOutput: /^restored \S+ .* into member: member \w+ of cluster \w+, revision 1\n$/,
        },
        'rosterctl snapshot restore /backups --until': {
          expectedOutput: /^replayed 1 archived revision, .*, revision 2\n$/s,
        },
      },
    });
  } finally {
    await store.stop();
  }
});
