import { describe, it } from 'vitest';
import { startEmbedded } from '../support/embedded.ts';
import { followPage, formatWaitLoop } from './pages.ts';

const PUBLISHING_RENDERER = `echo '{{getv "/app/pool" "10"}}' > app.tmpl
roster confd --template app.tmpl:app.conf --state-dir state &
${formatWaitLoop('rosterctl get --prefix /_roster/renderers/ | grep \'"state":"ok"\'')}`;

describe('the confd migration page', () => {
  it('shows the actual output of its commands', () => followPage('docs/from-confd.md', {}));
});

describe('the renderer backends page', () => {
  it('shows the actual output of its commands', () => followPage('docs/reference/renderer-backends.md', {}));
});

describe('the renderer manual', () => {
  it('shows the actual output of its commands', async () => {
    const store = await startEmbedded();
    try {
      await followPage('docs/confd.md', {
        endpoint: store.endpoint,
        steps: {
          'roster confd --watch': { after: formatWaitLoop('grep reloaded reloads.log') },
          'rosterctl put /app/pool 20': { until: { 'rosterctl put': 'grep 20 app.conf' } },
          // Both status commands exit with 1 while a file is failing.
          'rosterctl put /app/pool many': {
            before: 'set +e',
            until: { 'rosterctl put': 'rosterctl failing | grep check:' },
            after: 'set -e; cat app.conf',
            expectedOutput:
              /^FILE +STATE +REVISION +NEXT RETRY +LAST ERROR\n\S+\/app\.conf +failed .* check: grep .*: exit status 1\npool = 20\n$/,
          },
          'rosterctl failing': {
            before: 'set +e',
            after: 'set -e',
            expectedOutput: /^\S+\/app\.conf on \S+ since \S+\n {2}check: exit status 1; see the renderer's log\n$/,
          },
          'rosterctl put /app/pool 30': { until: { 'rosterctl put': 'grep 30 app.conf' } },
        },
      });
    } finally {
      await store.stop();
    }
  });

  it('shows how to read the published reports', async () => {
    const store = await startEmbedded();
    try {
      await followPage('docs/reference/renderer-rules.md', {
        endpoint: store.endpoint,
        steps: {
          'rosterctl get': {
            before: PUBLISHING_RENDERER,
            expectedOutput: /^\/_roster\/renderers\/[^/]+\/.+\n\{.*"state":"ok".*\}\n$/,
          },
        },
      });
    } finally {
      await store.stop();
    }
  });
});
