/** A deployment for console tests: a three-member cluster, an agent with one service, and a renderer with one file. */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { type RunningCluster, rosterMain, startCluster } from '../support/roster.ts';

export interface ConsoleFixture {
  readonly cluster: RunningCluster;
  /** Path of the rendered file. */
  readonly target: string;
  stop(): Promise<void>;
}

export async function startConsoleFixture(): Promise<ConsoleFixture> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-console-'));
  const [services, confDir, target] = ['services', 'confd', 'upstream.conf'].map((name) => join(directory, name));
  await Promise.all(
    ['services', 'confd/conf.d', 'confd/templates'].map((name) => mkdir(join(directory, name), { recursive: true })),
  );
  await writeFile(join(services!, 'shop.toml'), '[[service]]\nname = "shop"\nport = 8080\ntags = ["blue"]\n');
  await writeFile(
    join(confDir!, 'templates/upstream.tmpl'),
    'upstream shop {\n{{range gets "/services/shop/*"}}  server {{.Value}};\n{{end}}}\n',
  );
  await writeFile(
    join(confDir!, 'conf.d/upstream.toml'),
    `[template]\nsrc = "upstream.tmpl"\ndest = "${target}"\nkeys = ["/services/shop"]\nreload_cmd = "true"\n`,
  );
  const cluster = await startCluster(3);
  const endpoints = ['--endpoints', cluster.endpoints.join(',')];
  const start = (...args: readonly string[]) => new TestProcess(process.execPath, [rosterMain, ...args, ...endpoints]);
  const agents = [
    start(
      'registrator',
      '--no-docker',
      '--files',
      services!,
      '--hostname',
      'host1',
      '--ip',
      '10.0.0.7',
      '--layout',
      'address',
      '--layout',
      'json',
      '--ttl',
      '60',
    ),
    start('confd', '--watch', '--confdir', confDir!, '--publish', 'output', '--node-name', 'host1'),
  ];
  return {
    cluster,
    target: target!,
    async stop() {
      await Promise.all(agents.map((agent) => agent.kill('SIGKILL')));
      await cluster.stop();
      await rm(directory, { recursive: true, force: true });
    },
  };
}
