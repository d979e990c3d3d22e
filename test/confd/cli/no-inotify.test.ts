import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { rosterMain, startRoster } from '../../support/roster.ts';

/**
 * Sets the inotify instance limit to zero. Run it in a separate user namespace, because the limit is shared by all of a
 * user's processes.
 */
const WITHOUT_INOTIFY = 'echo 0 > /proc/sys/user/max_inotify_instances && exec "$0" "$@"';

function canCreateUserNamespaces(): boolean {
  try {
    execFileSync('unshare', ['-Ur', 'sh', '-c', WITHOUT_INOTIFY, 'true'], { stdio: 'ignore' });
    return true;
  } catch {
    process.stderr.write('skipping a test: unshare may not make user namespaces here\n');
    return false;
  }
}

it.skipIf(!canCreateUserNamespaces())(
  'the renderer and the agent detect file changes when no inotify instance is available',
  async () => {
    const directory = await mkdtemp(join(tmpdir(), 'roster-inotify-'));
    const store = await startRoster();
    const client = new Client({ endpoints: [store.endpoint] });
    const template = join(directory, 'templates', 'a.tmpl');
    const writeService = (port: number) =>
      writeFile(join(directory, 'web.json'), `{"service":[{"name":"web","port":${port}}]}`);
    await mkdir(join(directory, 'conf.d'));
    await mkdir(join(directory, 'templates'));
    await writeFile(
      join(directory, 'conf.d', 'a.toml'),
      `[template]\nsrc = "a.tmpl"\ndest = "${directory}/out"\nkeys = ["/a"]\n`,
    );
    await writeFile(template, 'first');
    await writeService(1);
    const run = (...args: string[]) =>
      new TestProcess('unshare', ['-Ur', 'sh', '-c', WITHOUT_INOTIFY, process.execPath, rosterMain, ...args]);
    const renderer = run('confd', '--watch', '--confdir', directory, '--node', store.endpoint);
    const agent = run(
      'registrator',
      '--no-docker',
      '--files',
      directory,
      '--endpoints',
      store.endpoint,
      '--ip',
      '10.0.0.1',
    );
    const pollOptions = { timeout: 20_000 };
    const listPublished = async () =>
      (await client.getPrefix('/services/web/')).kvs.map(({ value }) => Buffer.from(value).toString());
    try {
      await expect.poll(() => readFile(join(directory, 'out'), 'utf8').catch(String), pollOptions).toBe('first');
      await expect.poll(listPublished, pollOptions).toEqual(['10.0.0.1:1']);
      await writeFile(template, 'second');
      await writeService(2);
      await expect.poll(() => readFile(join(directory, 'out'), 'utf8'), pollOptions).toBe('second');
      await expect.poll(listPublished, pollOptions).toEqual(['10.0.0.1:2']);
      for (const program of [renderer, agent])
        await expect.poll(() => program.stderr.match(/inotify instance limit reached/g), pollOptions).toHaveLength(1);
    } finally {
      for (const actor of [renderer, agent]) await actor.kill('SIGTERM');
      client.close();
      await store.stop();
      await rm(directory, { recursive: true, force: true });
    }
  },
  90_000,
);
