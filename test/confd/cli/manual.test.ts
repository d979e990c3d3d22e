import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { runConfd } from '../../../confd/cli/cli.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { type RunningRoster, startRoster } from '../../support/roster.ts';

const page = readFileSync(new URL('../../../docs/reference/renderer-rules.md', import.meta.url), 'utf8');

/** Returns the first code block in the given language after `heading`. */
function findCodeBlock(heading: string, language: string): string {
  const rest = page.slice(page.indexOf(`${heading}\n`));
  return new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'ms').exec(rest)![1]!;
}

describe('the nginx examples in docs/reference/renderer-rules.md', () => {
  let store: RunningRoster;
  let client: Client;
  let directory: string;

  beforeAll(async () => {
    store = await startRoster();
    client = new Client({ endpoints: [store.endpoint] });
    directory = await mkdtemp(join(tmpdir(), 'roster-manual-'));
    for (const name of ['conf.d', 'templates']) await mkdir(join(directory, name));
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
    await rm(directory, { recursive: true, force: true });
  });

  const confd = () =>
    runConfd(['--onetime', '--confdir', directory], new AbortController().signal, {
      environment: {},
      client,
      log: silentLogger,
    });

  it('write multiple files together, and one file per key', async (context) => {
    const { nginx } = requirePeers(context, 'nginx');
    const port = await freePort();
    const files = join(directory, 'nginx');
    await mkdir(join(files, 'sites'), { recursive: true });
    const nginxCommand = `${nginx} -p ${files} -e ${files}/error.log -c ${files}/nginx.conf`;
    const localize = (text: string) =>
      text
        .replaceAll('"nginx -t -q -c /etc/nginx/nginx.conf"', `"${nginxCommand} -t -q"`)
        .replaceAll('"nginx -s reload"', `"${nginxCommand} -s reload"\nnginx_pid_file = "${files}/nginx.pid"`)
        .replaceAll('/etc/nginx', files);
    await writeFile(
      join(directory, 'conf.d/nginx.toml'),
      localize(findCodeBlock('### Multiple files for one service', 'toml')),
    );
    await writeFile(join(directory, 'conf.d/vhosts.toml'), localize(findCodeBlock('### One file per key', 'toml')));
    await writeFile(
      join(directory, 'templates/vhost.tmpl'),
      findCodeBlock('### One file per key', 'nginx').replace('listen 80', `listen ${port}`),
    );
    await writeFile(
      join(directory, 'templates/upstreams.hbs'),
      'upstream web { {{#gets "/services/web/*"}}server {{value}};{{/gets}} }',
    );
    await writeFile(
      join(directory, 'templates/nginx.hbs'),
      `events {}\npid nginx.pid;\nhttp {\n  access_log off;\n  include upstreams.conf;\n  include sites/*.conf;\n` +
        `  server { listen ${port} default_server; return 200 "{{getv "/nginx/title"}}"; }\n}\n`,
    );
    await client.put('/services/web/a', '127.0.0.1:8080');
    await client.put('/nginx/title', 'one');
    await client.put('/vhosts/example.com/root', '/srv');
    // Start the nginx instance that the renderer will reload.
    await writeFile(join(files, 'nginx.conf'), `events {}\npid nginx.pid;\nhttp { server { listen ${port}; } }\n`);
    execFileSync('/bin/sh', ['-c', nginxCommand]);
    try {
      const fetchTitle = () => fetch(`http://127.0.0.1:${port}/`).then((response) => response.text());
      expect(await confd()).toBe(0);
      expect(await fetchTitle()).toBe('one');
      expect(await readFile(join(files, 'sites/example.com.conf'), 'utf8')).toContain('root /srv;');
      await client.put('/nginx/title', '"; broken');
      await client.put('/services/web/b', '127.0.0.1:8081');
      await client.delete('/vhosts/example.com/root');
      expect(await confd()).toBe(1);
      expect(await readFile(join(files, 'upstreams.conf'), 'utf8')).not.toContain('8081');
      expect(existsSync(join(files, 'sites/example.com.conf'))).toBe(false);
      expect(await fetchTitle()).toBe('one');
    } finally {
      execFileSync('/bin/sh', ['-c', `${nginxCommand} -s stop`]);
    }
  });
});
