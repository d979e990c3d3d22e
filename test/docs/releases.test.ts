import { it } from 'vitest';
import { z } from 'zod';
import { connect } from '../../client/index.ts';
import { startRoster } from '../support/roster.ts';
import { followPage } from './pages.ts';

it('the page on releases shows the actual output of its commands', async () => {
  const store = await startRoster();
  const client = connect({ endpoints: [store.endpoint], timeoutMs: 30_000 });
  const schema = z.object({ pool: z.coerce.number<string>().max(40, 'at most 40') });
  const status = 'rosterctl config status /config/web/';
  const until = (text: string) => `until { ${status} || true; } | grep -q '${text}'; do sleep 0.2; done`;
  try {
    // They start with the first values, and report that they run no release yet.
    await client.put('/config/web/pool', '1');
    for (const instance of ['web-1', 'web-2', 'web-3']) await client.config('/config/web/', { schema, instance });
    await followPage('docs/releases.md', {
      endpoint: store.endpoint,
      steps: {
        'rosterctl config publish /config/web/ port=9090': { after: until('^Release 2: running on 3 of 3') },
        'rosterctl config publish /config/web/ pool=50': { after: until('rejected release 3') },
        'rosterctl history': {
          prints:
            /^RELEASE {2}TIME .* MESSAGE\n {4}\* 4 .* all {12}Port\s+9090\s+is\s+blocked\s+\(rollback\s+to\s+release\s+1\)\n {6}3 .* 1 of 3, ended {2}For the sale\n {6}2 .*\n {6}1 .*\n\n\* Stable release/,
        },
      },
    });
  } finally {
    client.close();
    await store.stop();
  }
});
