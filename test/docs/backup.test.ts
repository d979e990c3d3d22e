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
  const waitForAccessArchive = formatWaitLoop(
    '[[ ! $(cd /backups; ls access-* | tail -n 1 | cut -d - -f 2) < $(cd /backups; ls snapshot-* | cut -d - -f 2) ]]',
  );
  try {
    await followPage('docs/backup.md', {
      endpoint: store.endpoint,
      replace: {
        '/backups': 'scheduled',
        '/var/lib/roster': 'member',
        ':2380': `:${await freePort()}`,
        '2026-01-31T12:34:56Z': '$(cat moment)',
      },
      steps: {
        'rosterctl backup backups': {
          expectedOutput: /^saved snapshot-.*\nrestored backups\/snapshot-.* into restored: /,
        },
        'rosterctl backup /backups --every': {
          background: { 'rosterctl backup': 'ls /backups/snapshot-*.db' },
          after: `${waitPastSnapshotTime}; ${waitForAccessArchive}; ${putAndAwaitArchive('green')}; date -u +%FT%T.%3NZ > moment; ${putAndAwaitArchive('blue')}; finish`,
          expectedOutput: /^saved snapshot-.*: revision 0,/,
        },
        'rosterctl snapshot restore /backups --data-dir': {
          after: 'rm -r /var/lib/roster',
          expectedOutput:
            /^replayed 2 archived revisions, .*\nrestored \S+ .* into member: .*, revision 3\nRevocations of /,
        },
        'rosterctl snapshot restore /backups --until': {
          expectedOutput: /^replayed 1 archived revision, .*, revision 2\nRevocations of /s,
        },
      },
    });
  } finally {
    await store.stop();
  }
});
