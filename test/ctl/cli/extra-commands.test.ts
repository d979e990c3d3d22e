import { execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { listCommandNames, ROSTER_GROUPS, V2_GROUPS, V3_GROUPS } from '../../../ctl/cli/catalog.ts';
import { runSnapshotCommand } from '../../../server/programs/snapshot/snapshot.ts';
import { startEtcd } from '../../support/etcd.ts';
import { findPeer, requirePeers } from '../../support/peers.ts';
import { startRoster } from '../../support/roster.ts';
import { type Outcome, type RunOptions, rosterctl } from '../run-ctl.ts';

/** Tests commands that etcdctl lacks, and commands whose output cannot be compared with etcdctl's. */

interface TestServer {
  readonly endpoint: string;
  stop(): Promise<void>;
}

type CtlRunner = (line: string | string[], options?: RunOptions) => Promise<Outcome>;

const createCtl =
  (endpoint: () => string): CtlRunner =>
  (line, options = {}) =>
    rosterctl(typeof line === 'string' ? line.split(' ') : line, {
      ...options,
      env: { ETCDCTL_ENDPOINTS: endpoint(), ...options.env },
    });

const etcd = findPeer('etcd');
const stores: [string, () => Promise<TestServer>][] = [['Roster', () => startRoster()]];
if (etcd !== undefined) stores.push(['etcd', () => startEtcd(etcd)]);

it('says that etcd 3.4 is too old for auth status and downgrade', async (context) => {
  const store = await startEtcd(requirePeers(context, 'etcd-oldest')['etcd-oldest']);
  context.onTestFinished(() => store.stop());
  const ctl = createCtl(() => store.endpoint);
  expect((await ctl('auth status')).stderr).toContain('hint: the server version is too old to support this command');
  expect((await ctl('downgrade cancel')).code).toBe(1);
});

describe.each(stores)('rosterctl on %s', (_name, start) => {
  let store: TestServer;
  const ctl = createCtl(() => store.endpoint);
  const runOk = async (line: string | string[], options?: RunOptions) => {
    const outcome = await ctl(line, options);
    expect({ code: outcome.code, stderr: outcome.stderr }).toEqual({ code: 0, stderr: '' });
    return outcome.stdout;
  };
  const currentRevision = async () => Number(/"revision":(\d+)/.exec((await ctl('get x -w json')).stdout)![1]);

  beforeAll(async () => {
    store = await start();
    for (const [key, value] of [
      ['/app/db/host', 'a'],
      ['/app/db/port', '5432'],
      ['/app/name', 'shop'],
      ['/app/web/1/addr', 'x'],
      ['/app/web/2/addr', 'y'],
      ['/apple', 'no child of /app'],
    ] as const) {
      await runOk(['put', key, value]);
    }
  });
  afterAll(() => store?.stop());

  it('get --children lists one level', async () => {
    expect(await runOk('get /app --children')).toBe('/app/db/\n/app/name\n/app/web/\n');
    expect(await runOk('get /app/ --children')).toBe('/app/db/\n/app/name\n/app/web/\n');
    expect(await runOk(['get', '', '--children'])).toBe('/\n');
    expect(await runOk('get /none --children')).toBe('');
    expect(await runOk('get /app --children --separator=/1')).toBe('');
    const { children } = JSON.parse(await runOk('get /app/web --children -w json'));
    expect(children).toEqual([
      { key: '/app/web/1/', branch: true },
      { key: '/app/web/2/', branch: true },
    ]);
    const before = await currentRevision();
    await runOk('put /app/zoo 1');
    expect(await runOk(`get /app --children --rev ${before}`)).not.toContain('zoo');
    expect(await runOk('get /app --children')).toContain('/app/zoo\n');
    await runOk('del /app/zoo');
  });

  it('get --children handles keys with arbitrary bytes', async () => {
    await runOk(['put', 'bin\u{10ffff}/x', '1']);
    await runOk(['put', 'bin\u{10ffff}/y', '1']);
    await runOk(['put', 'zz', '1']);
    expect(await runOk(['get', '', '--children'])).toBe('/\nbin\u{10ffff}/\nzz\n');
    await runOk('del bin --prefix');
    await runOk('del zz');
  });

  it('du counts keys and bytes under each prefix', async () => {
    expect(await runOk('du /app')).toBe(
      '/app/db/, 2, 24 B, 5 B\n/app/name, 1, 9 B, 4 B\n/app/web/, 2, 30 B, 2 B\ntotal, 5, 63 B, 11 B\n',
    );
    const rows = JSON.parse(await runOk('du -w json'));
    expect(rows.at(-1)).toMatchObject({ name: 'total', keys: 6 });
    expect(await runOk('du /app -w table')).toMatch(/\|\s+PREFIX\s+\| KEYS \| KEY SIZE \| VALUE SIZE \|/);
    expect((await ctl('du a b')).code).toBe(128);
  });

  it('put --ttl attaches the key to a new lease', async () => {
    await runOk('put /brief 1 --ttl 600');
    const lease = /"Lease" : (-?\d+)/.exec(await runOk('get /brief -w fields'))![1]!;
    expect(lease).not.toBe('0');
    const ttlOutput = await runOk(`lease timetolive ${BigInt.asUintN(64, BigInt(lease)).toString(16)} --keys`);
    expect(ttlOutput).toMatch(/granted with TTL\(600s\), remaining\(5\d\ds\), attached keys\(\[\/brief\]\)/);
    // A failed put does not leak its lease.
    const leases = await runOk('lease list');
    expect((await ctl(['put', '', 'x', '--ttl', '600'])).code).toBe(1);
    expect(await runOk('lease list')).toBe(leases);
    await runOk('del /brief');
  });

  it('diff --rev1 lists the keys that changed between two revisions', async () => {
    const from = await currentRevision();
    await runOk('put /d/new 1');
    await runOk('put /app/name market');
    await runOk('del /app/db/host');
    await runOk('put /app/web/1/addr x');
    const to = await currentRevision();
    await runOk('put /d/later 1');
    const listChanges = async (...args: string[]) => {
      const rows: { key: string }[] = JSON.parse((await ctl(['diff', '-w', 'json', ...args])).stdout);
      return rows.map(({ key }) => key);
    };
    const revisions = ['--rev1', `${from}`, '--rev2', `${to}`];
    expect(await listChanges('', ...revisions)).toEqual(['/app/db/host', '/app/name', '/d/new']);
    expect(await listChanges('/d/', ...revisions)).toEqual(['/d/new']);
    expect(await listChanges('/d/', '--rev1', `${from}`)).toEqual(['/d/later', '/d/new']);
    expect(await ctl(`diff --from ${from} /d/`)).toMatchObject({
      code: 2,
      stdout: '',
      stderr: expect.stringContaining('unknown flag: --from'),
    });
  });

  it.each([
    ['to', ['token', 'top']],
    ['lo', ['lock', 'login', 'logout']],
    ['con', ['config', 'context']],
  ])('rejects the ambiguous abbreviation %s, and lists the candidates', async (word, candidates) => {
    const { code, stdout, stderr } = await ctl(word);
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
    for (const name of candidates) expect(stderr).toContain(`\t${name}\n`);
  });

  it('history lists the changes to a key', async () => {
    await runOk('put /h one');
    await runOk('put /h two');
    await runOk('del /h');
    await runOk('put /h three');
    const text = await runOk('history /h');
    expect(text).toMatch(/^REVISION.*\n.*\+ "three"\n.*- deleted\n.*~ "two"\n.*\+ "one"\n$/);
    expect(await runOk('history /h -w table')).toBe(text);
    await runOk('del /h');
    const { changes } = JSON.parse(await runOk('history /h -w json'));
    expect(changes.map(({ type }: { type: string }) => type)).toEqual(['PUT', 'PUT', 'DELETE', 'PUT', 'DELETE']);
    const missing = await ctl('history /never');
    expect({ code: missing.code, stdout: missing.stdout }).toEqual({ code: 0, stdout: '' });
    expect(missing.stderr).toContain('no history found for "/never"');
  });

  it('watch --resume first prints surviving keys that changed in compacted revisions', async () => {
    const from = await currentRevision();
    await runOk('put /w/a 1');
    await runOk('put /w/a 2');
    await runOk('put /w/b 1');
    await runOk('del /w/b');
    await runOk('put /w/c 1');
    await runOk(`compaction ${from + 4}`);
    const rejected = await ctl(`watch /w/ --prefix --rev ${from + 1}`);
    expect({ code: rejected.code, stdout: rejected.stdout }).toEqual({ code: 5, stdout: '' });
    expect(rejected.stderr).toContain('watch was canceled (etcdserver: mvcc: required revision has been compacted)');
    const interrupt = new AbortController();
    const resumed = await ctl(`watch /w/ --prefix --resume --rev ${from + 1}`, {
      signal: AbortSignal.any([interrupt.signal, AbortSignal.timeout(20_000)]),
      onStdout: (text) => {
        if (text.includes('/w/c')) interrupt.abort();
      },
    });
    expect(resumed.stdout).toBe('PUT\n/w/a\n2\nPUT\n/w/c\n1\n');
    expect(resumed.stderr).toMatch(
      new RegExp(`^missed revisions ${from + 1} to ${from + 4}, which were compacted .* in that range \\(1 found\\)`),
    );
    const history = await ctl('history /w/a');
    expect(history.stderr).toContain(`revisions before ${from + 4} have been compacted`);
  });

  it('top --count 1 prints endpoint status once', async () => {
    const text = await runOk('top --count 1 --interval 200ms');
    expect(text).toContain('ENDPOINT');
    expect(text).toMatch(new RegExp(`${store.endpoint} \\|\\s+leader \\|\\s+3\\.`));
    const [row] = JSON.parse(await runOk('top --count 1 --interval 100ms --cluster -w json'));
    expect(row).toMatchObject({ role: 'leader' });
    expect((await ctl('top --interval 1')).code).toBe(128);
  });

  it('doctor reports no problems for a healthy single-member cluster', async () => {
    await expect.poll(() => ctl('doctor')).toMatchObject({ code: 0, stdout: '1/1 members healthy\n' });
  });

  it('doctor counts a member once when several endpoints point to it', async () => {
    const alias = store.endpoint.replace('127.0.0.1', 'localhost');
    expect(alias).not.toBe(store.endpoint);
    const doctor = () => createCtl(() => `${alias},${store.endpoint}`)('doctor');
    await expect.poll(doctor).toMatchObject({ code: 0, stdout: '1/1 members healthy\n' });
  });

  it('make-mirror copies existing keys and replicates later changes', async () => {
    const destination = await startRoster();
    try {
      const interrupt = new AbortController();
      const destinationCtl = createCtl(() => destination.endpoint);
      const done = ctl(`make-mirror ${destination.endpoint} --prefix /app/ --dest-prefix /copy/`, {
        signal: AbortSignal.any([interrupt.signal, AbortSignal.timeout(60_000)]),
      });
      const waitForValue = async (key: string, value: string) => {
        await expect
          .poll(async () => (await destinationCtl(`get ${key} --print-value-only`)).stdout, { timeout: 20_000 })
          .toBe(value);
      };
      await waitForValue('/copy/db/port', '5432\n');
      await runOk('put /app/late 1');
      await waitForValue('/copy/late', '1\n');
      await runOk('del /app/late');
      await waitForValue('/copy/late', '');
      interrupt.abort();
      expect((await done).code).toBe(5);
      expect((await destinationCtl('get /apple')).stdout).toBe('');
    } finally {
      await destination.stop();
    }
  });

  it("lock exits with its command's exit code and releases the lock", async () => {
    const failed = await ctl(['lock', 'l', '--', 'sh', '-c', 'echo $ETCD_LOCK_KEY; exit 3']);
    expect(failed.code).toBe(3);
    expect(failed.stdout).toMatch(/^l\/[0-9a-f]+\n$/);
    expect(await runOk('get l/ --prefix')).toBe('');
    const interrupt = new AbortController();
    const held = await ctl('lock l', {
      signal: interrupt.signal,
      onStdout: (text) => {
        if (text.startsWith('l/')) interrupt.abort();
      },
    });
    expect(held.code).toBe(0);
    expect(await runOk('get l/ --prefix')).toBe('');
  });

  it('elect -l prints the leader', async () => {
    const [leader, listener] = [new AbortController(), new AbortController()];
    const listening = ctl('elect -l e', {
      signal: AbortSignal.any([listener.signal, AbortSignal.timeout(20_000)]),
      onStdout: (text) => {
        if (text.includes('me')) listener.abort();
      },
    });
    let resolveElected = (): void => {};
    const elected = new Promise<void>((resolve) => {
      resolveElected = resolve;
    });
    const onStdout = (text: string) => {
      if (text.includes('me')) resolveElected();
    };
    const leading = ctl('elect e me', { signal: leader.signal, onStdout });
    await elected;
    expect((await listening).stdout).toMatch(/^e\/[0-9a-f]+\nme\n/);
    leader.abort();
    expect((await leading).code).toBe(0);
  });

  it('check perf measures writes, cleans up its keys, and rejects a non-empty prefix', async () => {
    const { stdout } = await ctl('check perf --duration 1');
    // The result depends on machine load, so accept both PASS and FAIL.
    expect(stdout).toMatch(
      /Throughput (?:is|too low:) \d+ writes\/s\n.*lowest request took.*\n.*Stddev.*\n(?:PASS|FAIL)\n$/,
    );
    expect(await runOk('get /etcdctl-check-perf/ --prefix')).toBe('');
    await runOk('put /etcdctl-check-perf/x 1');
    expect((await ctl('check perf')).code).toBe(3);
  });

  it("auth status and downgrade report the server's capabilities", async () => {
    expect(await runOk('auth status')).toBe('Authentication Status: false\nAuthRevision: 1\n');
    const rejected = await ctl('downgrade validate 3.1');
    expect(rejected.code).toBe(1);
    expect(await ctl('downgrade validate v3.1'), 'with the v of a release').toEqual(rejected);
    expect((await ctl('downgrade enable')).stderr).toBe('Error: TARGET_VERSION not provided\n');
    expect((await ctl('downgrade cancel')).code).toBe(0);
  });

  it('endpoint status shows the Roster version last', async () => {
    const [, head, , row] = (await runOk('endpoint status -w table')).split('\n');
    expect(head).toMatch(/\| +RELEASE +\|$/);
    expect(row).toMatch(_name === 'Roster' ? /\| +\d+\.\d+\.\d+( \(\w+\))? \|$/ : /\| +- \|$/);
    const fields = await runOk('endpoint status -w fields');
    const json = JSON.parse(await runOk('endpoint status -w json'));
    if (_name === 'Roster') {
      expect(fields).toMatch(/"Release" : "\d+\.\d+\.\d+"\n"Commit" : ".*"\n\n$/);
      expect(json[0].Status.roster.release).toMatch(/^\d+\.\d+\.\d+$/);
    } else {
      expect(fields).not.toContain('Release');
      expect(json[0].Status).not.toHaveProperty('roster');
    }
  });

  it.each([
    ['/app/*', 'hint: this permission covers a single key; to cover the whole prefix, grant /app/ --prefix\n'],
    ['/app/', 'hint: this permission covers a single key; to cover the whole prefix, grant /app/ --prefix\n'],
    ['/app/ --prefix', ''],
    ['/app', ''],
  ])(
    'role grant-permission prints a hint only if %s looks like a prefix but covers a single key',
    async (key, hint) => {
      await ctl('role add reader');
      expect((await ctl(`role grant-permission reader read ${key}`)).stderr).toBe(hint);
      await ctl('role delete reader');
    },
  );

  it('member list --hex prints IDs in hexadecimal', async () => {
    const list = await runOk('member list -w json --hex');
    expect(list).toMatch(
      /^\{"header":\{"cluster_id":"[0-9a-f]+","member_id":"[0-9a-f]+".*"members":\[\{"ID":"[0-9a-f]+"/,
    );
  });

  it('snapshot save writes an owner-only file with a trailing checksum', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'rosterctl-'));
    try {
      const file = join(dir, 'snap.db');
      expect(await runOk(`snapshot save ${file}`)).toContain(`Snapshot saved at ${file}\n`);
      expect((await stat(file)).mode & 0o777).toBe(0o600);
      expect((await stat(file)).size % 512).toBe(32);
      expect((await ctl('snapshot save x --endpoints a,b')).code).toBe(128);
      expect((await ctl(`snapshot save ${dir}/no/where`)).stderr).toContain('could not open');
    } finally {
      await rm(dir, { recursive: true });
    }
  });
});

describe('rosterctl on Roster only', () => {
  it('check datascale measures memory, compacts and defragments', async () => {
    const store = await startRoster();
    try {
      const { stdout, code } = await createCtl(() => store.endpoint)('check datascale --auto-compact --auto-defrag');
      expect(stdout).toMatch(
        /^Start data scale check for work load \[10000 key-value pairs, 1024 bytes per key-value, 50 concurrent clients\]\.\nCompacted with revision \d+\nDefragmented ".*"\nPASS: Approximate system memory used : -?[\d.]+ MB\.\n$/,
      );
      expect(code).toBe(0);
    } finally {
      await store.stop();
    }
  });

  it('streams ranges, and handles snapshot files and data directories', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'rosterctl-'));
    const store = await startRoster();
    const ctl = createCtl(() => store.endpoint);
    try {
      for (let i = 0; i < 5; i++) await ctl(`put /k${i} ${i}`);
      expect((await ctl('get /k --prefix --stream')).stdout).toBe((await ctl('get /k --prefix')).stdout);
      const streamed = (await ctl('get /k --prefix --stream -w json')).stdout;
      expect(streamed).toBe((await ctl('get /k --prefix -w json')).stdout);
      await ctl('del /k0');
      await ctl('compaction 5');
      const hash = /, (\d+), (\d+)\n/.exec((await ctl('endpoint hashkv')).stdout)!;
      const file = join(dir, 'snap.db');
      expect((await ctl(`snapshot save ${file}`)).code).toBe(0);
      const status = await ctl(`snapshot status ${file}`);
      expect(status.stdout).toMatch(/^[0-9a-f]+, 7, \d+, .*B, \n$/);
      expect((await ctl(`snapshot status ${file} -w table`)).stdout).toContain('| TOTAL KEYS |');
      for (const flag of ['-w=json', '--write-out=fields', '-w=table', '--write-out=simple']) {
        const { stdout } = await ctl(`snapshot status ${file} ${flag}`);
        expect(await runSnapshotCommand(['status', file, flag]), `roster snapshot status ${flag}`).toBe(stdout);
      }
      expect(JSON.parse((await ctl(`snapshot status ${file} -w json`)).stdout)).toMatchObject({ revision: 7 });
      expect((await ctl(`hashkv ${file}`)).stdout).toBe(`${hash[1]}, ${hash[2]}, 5\n`);
      expect((await ctl(`hashkv ${file} --rev 4`)).stderr).toContain('required revision has been compacted');
      expect((await ctl(`hashkv ${file} --rev 400`)).code).toBe(1);
      const restored = await ctl(`snapshot restore ${file} --data-dir ${dir}/data --name a`);
      expect(restored.stdout).toContain('revision 7');
      expect((await ctl(`snapshot restore ${file} --data-dir ${dir}/data`)).stderr).toContain('not empty');
      expect((await ctl(`snapshot restore ${file} --data-dir ${dir}/other --bump-revision 5`)).code).toBe(128);
      await writeFile(`${file}.bad`, (await readFile(file)).fill(1, 100, 110));
      expect((await ctl(`snapshot status ${file}.bad`)).stderr).toContain('SHA-256');
      expect((await ctl(`defrag --data-dir ${dir}/data`)).stdout).toContain('Nothing to do');
      expect((await ctl('migrate --data-dir x')).stdout).toContain('Nothing to migrate');
      // Run `backup` on an idle data directory, then on one that is in use.
      const copied = await ctl(`backup --data-dir ${dir}/data --backup-dir ${dir}/copy`);
      expect({ code: copied.code, stdout: copied.stdout }).toEqual({
        code: 0,
        stdout: `backed up ${dir}/data to ${dir}/copy\n`,
      });
      expect(await readFile(join(dir, 'copy', 'roster.json'), 'utf8')).toBe(
        await readFile(join(dir, 'data', 'roster.json'), 'utf8'),
      );
      expect((await ctl(`backup --data-dir ${dir}/data --backup-dir ${dir}/copy`)).code).toBe(1);
      expect((await ctl(`backup --data-dir ${store.dataDir} --backup-dir ${dir}/copy2`)).stderr).toMatch(/process|use/);
      expect((await ctl(`backup --data-dir ${dir} --backup-dir ${dir}/copy3`)).stderr).toContain(
        'not a Roster data directory',
      );
    } finally {
      await store.stop();
      await rm(dir, { recursive: true, force: true });
    }
  });
});

describe('rosterctl help and completion', () => {
  it('fit in 80 columns', async () => {
    const overlongLines: string[] = [];
    const checkHelp = async (...path: string[]) => {
      const { stdout } = await rosterctl([...path, '--help']);
      overlongLines.push(...stdout.split('\n').filter((line) => line.length > 80));
      // The top-level help lists its commands under several headings.
      const commands = path.length === 2 ? stdout : (/^Commands:\n((?: .*\n)*)/m.exec(stdout)?.[1] ?? '');
      for (const [, name] of commands.matchAll(/^ {2}([a-z][\w-]*)/gm))
        if (name !== 'help') await checkHelp(...path, name!);
    };
    await checkHelp('--api', '3');
    await checkHelp('--api', '2');
    expect(overlongLines).toEqual([]);
  });

  it('cover every command in both API versions', async () => {
    for (const [api, groups] of [
      ['3', [...V3_GROUPS, ...ROSTER_GROUPS]],
      ['2', V2_GROUPS],
    ] as const) {
      const all = await rosterctl(['--api', api, '--help']);
      expect(all.code).toBe(0);
      for (const name of listCommandNames(groups)) {
        expect(all.stdout).toMatch(new RegExp(`^ {2}${name} `, 'm'));
        const help = await rosterctl(['--api', api, name, '--help']);
        expect({ code: help.code, stdout: help.stdout }).toEqual({
          code: 0,
          stdout: expect.stringContaining(`Usage: rosterctl ${name}`),
        });
        expect((await rosterctl(['--api', api, 'help', name])).stdout).toBe(help.stdout);
      }
    }
  });

  it('list the global flags', async () => {
    const { stdout } = await rosterctl(['options']);
    for (const flag of ['--endpoints', '--write-out', '--command-timeout', '--user', '--discovery-srv', '--cacert']) {
      expect(stdout).toContain(flag);
    }
  });

  it('complete commands and flags in bash', async () => {
    const { stdout } = await rosterctl(['completion', 'bash']);
    const dir = await mkdtemp(join(tmpdir(), 'rosterctl-'));
    try {
      const script = join(dir, 'complete.sh');
      const probe = (words: string, count: number) =>
        `COMP_WORDS=(${words}); COMP_CWORD=${count}; _rosterctl; echo "\${COMPREPLY[*]}"\n`;
      await writeFile(
        script,
        stdout +
          probe('rosterctl le', 1) +
          probe('rosterctl lease g', 2) +
          probe('rosterctl get --child', 2) +
          probe("rosterctl -w json member '' ", 4),
      );
      const lines = execFileSync('bash', [script], { encoding: 'utf8' }).split('\n');
      expect(lines.slice(0, 3)).toEqual(['lease', 'grant', '--children']);
      expect(lines[3]).toContain('promote');
    } finally {
      await rm(dir, { recursive: true });
    }
  });

  it('cover every command in zsh and fish, and reject other shells', async () => {
    for (const shell of ['zsh', 'fish']) {
      const { stdout, code } = await rosterctl(['completion', shell]);
      expect(code).toBe(0);
      for (const name of listCommandNames([...V3_GROUPS, ...ROSTER_GROUPS, ...V2_GROUPS]))
        expect(stdout).toContain(name);
    }
    expect((await rosterctl(['completion', 'tcsh'])).code).toBe(128);
    expect((await rosterctl(['completion'])).code).toBe(128);
  });
});
