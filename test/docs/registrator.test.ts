import { hostname } from 'node:os';
import { it } from 'vitest';
import { buildHttpServerCommand } from '../support/docker.ts';
import { startEmbedded } from '../support/embedded.ts';
import { freePort } from '../support/ports.ts';
import { startIsolatedDocker } from './engine.ts';
import { followPage, parseCommandBlocks, readPage } from './pages.ts';

const SERVER_SCRIPT = "require('http').createServer((_, answer) => answer.end()).listen(process.env.PORT)";

it('the agent manual shows the actual output of its examples', async (context) => {
  const engine = await startIsolatedDocker(context);
  const store = await startEmbedded();
  try {
    const id = await engine.start('web-1', {
      command: buildHttpServerCommand(80, 'hello'),
      publishedPorts: ['80/tcp', '443/tcp'],
      hostIp: '0.0.0.0',
      env: ['SERVICE_NAME=shop', 'SERVICE_443_IGNORE=true'],
    });
    const explainBlock = parseCommandBlocks(readPage('docs/registrator.md')).find(({ commands }) =>
      commands.includes('registrator explain'),
    )!;
    const port = await engine.findHostPort('web-1', '80/tcp');
    const webPort = await freePort();
    await followPage('docs/registrator.md', {
      endpoint: store.endpoint,
      env: { DOCKER_HOST: engine.host },
      replace: {
        'unix:///var/run/docker.sock': engine.host,
        '--port 8080': `--port ${webPort} --ip 10.0.0.7 --drain 1s`,
        // Keep services registered with --once alive until the test ends.
        '--once': '--once --ttl 600',
      },
      steps: {
        'roster registrator --docker': {
          background: { 'roster registrator': 'rosterctl get --prefix /services | grep :web-1:80' },
          after: `rosterctl get --prefix /services --print-value-only | grep ${port}; finish`,
          expectedOutput: `10.0.0.7:${port}\n`,
        },
        'roster registrator explain': {
          expectedOutput: explainBlock
            .printed!.replaceAll('32768', String(port))
            .replaceAll('host1', hostname())
            .replace('4c01db0b339c...', id),
        },
        'roster registrator exec': {
          before: `echo '{"scripts": {"start": "node server.cjs"}}' > package.json; echo "${SERVER_SCRIPT}" > server.cjs`,
          background: { 'roster registrator exec': 'rosterctl get --prefix /services/web/ | grep 10.0.0.7' },
          expectedOutput: /^(?!.*10\.0\.0\.7)/s,
        },
        'rosterctl get --prefix /services/web/': {
          // Stopping the agent removes the key, so the second read prints nothing.
          after: 'finish; rosterctl get --prefix /services/web/',
          expectedOutput: `10.0.0.7:${webPort}\n`,
        },
      },
    });
  } finally {
    await store.stop();
    await engine.stop();
  }
});

it('the layout reference shows the actual output of its examples', async () => {
  const store = await startEmbedded();
  const [defineShop] = parseCommandBlocks(readPage('docs/registrator.md'))[0]!.commands.split('roster registrator');
  try {
    await followPage('docs/reference/layouts.md', {
      endpoint: store.endpoint,
      replace: { '--once': '--once --ttl 600' },
      steps: {
        'roster registrator --no-docker --files services.d --hostname host1 --ip 10.0.0.7 --layout json': {
          before: defineShop!,
        },
      },
    });
  } finally {
    await store.stop();
  }
});
