/** Starts every long-running reader against one cluster, each in its own process or client. */
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { connect, type Freshness } from '../../../client/index.ts';
import { isReportKey } from '../../../model/records/system-keys.ts';
import { listBackupFiles } from '../../../server/storage/snapshot/backup-directory.ts';
import { readArchivedChanges } from '../../../server/storage/snapshot/change-archive.ts';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { freePort } from '../../support/ports.ts';
import { rosterctlMain, rosterMain, startRoster } from '../../support/roster.ts';

/** Each reader has its own user because the server throttles failed logins per user. */
export const USERS = ['renderer', 'agent', 'archiver', 'migration', 'application'] as const;
export const PASSWORD = 'secret';
export const PROCESS_READERS = [
  'renderer',
  'catalog',
  'overrides',
  'consul-kv',
  'consul-locks',
  'archiver',
  'migration',
];
export const READERS = [...PROCESS_READERS, 'config', 'resolve', 'watch'];

export type Readers = Awaited<ReturnType<typeof startReaders>>;

/** The readers expose the keys under `/services/web/`, whose values are addresses. */
export async function startReaders(endpoint: string, { hasAuth = false, migrateFlags = [] as string[] } = {}) {
  const directory = await mkdtemp(join(tmpdir(), 'roster-readers-'));
  const [file, backups] = [join(directory, 'upstreams'), join(directory, 'backups')];
  for (const name of ['conf.d', 'templates']) await mkdir(join(directory, name));
  await writeFile(
    join(directory, 'conf.d/a.toml'),
    `[template]\nsrc = "a.tmpl"\ndest = "${file}"\nkeys = ["/services/web"]\n`,
  );
  await writeFile(join(directory, 'templates/a.tmpl'), '{{range gets "/services/web/*"}}{{.Value}}\n{{end}}');
  const target = await startRoster();
  const address = async () => `127.0.0.1:${await freePort()}`;
  const at = {
    renderer: await address(),
    agent: await address(),
    archiver: await address(),
    migration: await address(),
  };
  const start = (user: (typeof USERS)[number], main: string, line: string) => {
    const env = hasAuth && user !== 'migration' ? { ETCDCTL_USER: `${user}:${PASSWORD}` } : {};
    return new TestProcess(process.execPath, [main, ...line.trim().split(/\s+/)], env);
  };
  const migrate = `migrate --from ${endpoint} --to ${target.endpoint} --prefix /services/ --follow ${migrateFlags.join(' ')}`;
  const login = hasAuth ? `--from-user migration:${PASSWORD}` : '';
  const programs = {
    renderer: start(
      'renderer',
      rosterMain,
      `confd --watch --confdir ${directory} --node ${endpoint} --listen ${at.renderer}`,
    ),
    agent: start(
      'agent',
      rosterMain,
      `registrator --endpoints ${endpoint} --no-docker --api ${at.agent} --consul-kv /services`,
    ),
    archiver: start(
      'archiver',
      rosterctlMain,
      `--endpoints ${endpoint} backup ${backups} --every 1d --archive --listen ${at.archiver}`,
    ),
    migration: start('migration', rosterctlMain, `${migrate} --listen ${at.migration} ${login}`),
  };
  const archiverOutput: string[] = [];
  programs.archiver.child.stdout!.on('data', (text) => archiverOutput.push(text));
  let migrationOutput = '';
  programs.migration.child.stdout!.on('data', (text) => {
    migrationOutput += text;
  });

  const client = connect({ endpoints: [endpoint], ...(hasAuth && { user: 'application', password: PASSWORD }) });
  const targetClient = connect(target.endpoint);
  const config = await client.config('/services/web/');
  const service = await client.resolve('web', { prefix: '/services', keepMs: 0 });
  for (const live of [config, service]) live.on('problem', () => {});
  const watch = client.watch('/services/web/', { prefix: true, initial: true });
  const watched = new Map<string, string>();
  const watching = (async () => {
    for await (const change of watch) {
      if (change.type === 'put') watched.set(change.key, change.value);
      else watched.delete(change.key);
    }
  })().catch((error: unknown) => error);

  const get = (host: string, path: string) => fetch(`http://${host}${path}`, { signal: AbortSignal.timeout(10_000) });
  const stop = new AbortController();
  let blocking = Promise.resolve();
  /** The values seen by a Consul client that only updates when its blocking query returns. */
  let consulValues: string[] = [];
  const runBlockingQueries = async () => {
    for (let index = '0'; !stop.signal.aborted;) {
      try {
        const response = await fetch(`http://${at.agent}/v1/kv/web/?recurse&index=${index}`, { signal: stop.signal });
        if (response.status >= 500) throw new Error(await response.text());
        const pairs = response.ok ? ((await response.json()) as { Value: string }[]) : [];
        consulValues = pairs.map(({ Value }) => atob(Value));
        index = response.headers.get('x-consul-index')!;
      } catch {
        await new Promise((resolve) => setTimeout(resolve, 200));
      }
    }
  };

  const readers = {
    programs,
    target,
    countSnapshots: () => archiverOutput.join('').split('saved snapshot').length - 1,
    at,
    file,
    backups,
    /** Resolves with the error that terminated `client.watch`. */
    watching,
    /** Freshness, keyed by reader. */
    async freshness(): Promise<Record<string, Freshness>> {
      const reports = await Promise.all(
        Object.values(at).map(
          async (host) => ((await (await get(host, '/health?verbose')).json()) as { readers: object }).readers,
        ),
      );
      return Object.assign(
        { config: config.freshness, resolve: service.freshness, watch: watch.freshness },
        ...reports,
      );
    },
    /** Values of the metric used by the alert rule, keyed by reader. */
    async metrics(): Promise<Record<string, number>> {
      const texts = await Promise.all(Object.values(at).map(async (host) => (await get(host, '/metrics')).text()));
      const series = texts.join('').matchAll(/^roster_reader_stale\{reader="(.+)"\} (\d)$/gm);
      return Object.fromEntries([...series].map(([, reader, value]) => [reader, Number(value)]));
    },
    /** The sorted addresses that each reader reports. */
    async addresses() {
      const catalog = (await (await get(at.agent, '/v1/catalog/service/web')).json()) as Record<string, string>[];
      const copied = await targetClient.list('/services/web/').toArray();
      const found = {
        renderer: (await readFile(file, 'utf8')).split('\n').filter(Boolean),
        catalog: catalog.map(({ ServiceAddress, ServicePort }) => `${ServiceAddress}:${ServicePort}`),
        'consul-kv': [...consulValues],
        migration: copied.map(({ value }) => value),
        config: Object.values(config.value) as string[],
        resolve: service.value.map(({ address }) => address),
        watch: [...watched.values()],
      };
      for (const list of Object.values(found)) list.sort();
      return found;
    },
    /** The values that a restore would replay on top of the latest snapshot. */
    async archived(): Promise<string[]> {
      const values: string[] = [];
      const { revision } = (await listBackupFiles(backups, 'snapshot')).at(-1)!;
      for await (const { events } of readArchivedChanges(backups, revision, Number.POSITIVE_INFINITY)) {
        for (const { kv } of events) if (!isReportKey(kv!.key)) values.push(Buffer.from(kv!.value).toString());
      }
      return values;
    },
    async ready() {
      const waitFor = (check: () => unknown) => vi.waitFor(check, { timeout: 60_000, interval: 100 });
      await waitFor(async () => expect((await get(at.agent, '/v1/catalog/service/web')).status).toBe(200));
      blocking = runBlockingQueries();
      await waitFor(() => expect(migrationOutput + programs.migration.stderr).toContain('until interrupted'));
      await waitFor(async () => expect(await listBackupFiles(backups, 'snapshot')).toHaveLength(1));
      await waitFor(async () =>
        expect(summarize(await readers.freshness())).toEqual(recordWithValue(READERS, 'current')),
      );
    },
    async stop() {
      stop.abort();
      for (const connection of [client, targetClient]) connection.close();
      await Promise.all([
        blocking,
        target.stop(),
        ...Object.values(programs).map((program) => program.kill('SIGKILL')),
      ]);
      await rm(directory, { recursive: true, force: true });
    },
  };
  return readers;
}

export const summarize = (all: Record<string, Freshness>): Record<string, string> =>
  Object.fromEntries(
    Object.entries(all).map(([name, freshness]) => [
      name,
      freshness.state === 'stale' ? freshness.cause : freshness.state,
    ]),
  );

export const recordWithValue = <T>(names: readonly string[], value: T): Record<string, T> =>
  Object.fromEntries(names.map((name) => [name, value]));
