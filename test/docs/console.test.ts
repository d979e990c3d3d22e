import { it, onTestFinished } from 'vitest';
import { startRoster } from '../support/roster.ts';
import { followPage } from './pages.ts';

it('the console page shows the actual output of its commands', async () => {
  const store = await startRoster();
  onTestFinished(() => store.stop());
  await followPage('docs/console.md', {
    endpoint: store.endpoint,
    // The reader makes this change in the browser.
    steps: { 'rosterctl get /app/port': { before: 'rosterctl put /app/port 9090 > /dev/null' } },
  });
});
