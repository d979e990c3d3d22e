import { hostname, userInfo } from 'node:os';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formatShortTime, parseTime } from '../../../../ctl/output/time.ts';
import { type RunOptions, rosterctl } from '../../run-ctl.ts';
import { type Store, stores } from '../../stores.ts';

describe('time parsing', () => {
  /** A Thursday, in the local time zone. */
  const now = new Date(2026, 11, 24, 3, 10, 5);
  const parseAndFormat = (text: string) => {
    const moment = parseTime(text, now);
    return moment && `${moment.time.toString().slice(0, 24)}${moment.exact ? ' exact' : ''}`;
  };

  it.each([
    ['18:00', 'Wed Dec 23 2026 18:00:00'],
    ['02:41:07', 'Thu Dec 24 2026 02:41:07'],
    ['yesterday 18:00', 'Wed Dec 23 2026 18:00:00'],
    ['Yesterday at 6pm', 'Wed Dec 23 2026 18:00:00'],
    ['today 00:30', 'Thu Dec 24 2026 00:30:00'],
    ['12am', 'Thu Dec 24 2026 00:00:00'],
    ['monday 18:00', 'Mon Dec 21 2026 18:00:00'],
    ['thu 18:00', 'Thu Dec 17 2026 18:00:00'],
    ['2h ago', 'Thu Dec 24 2026 01:10:05'],
    ['1 hour 10 minutes ago', 'Thu Dec 24 2026 02:00:05'],
    ['3d', 'Mon Dec 21 2026 03:10:05'],
    ['now', 'Thu Dec 24 2026 03:10:05'],
    ['2026-12-20', 'Sun Dec 20 2026 00:00:00'],
    ['2026-12-20 18:00', 'Sun Dec 20 2026 18:00:00'],
    ['2026-12-20T18:00:30', 'Sun Dec 20 2026 18:00:30'],
  ])('parses %s', (text, time) => expect(parseAndFormat(text)).toBe(time));

  it('parses exact timestamps for use in scripts', () => {
    const exact = { time: new Date(Date.UTC(2026, 11, 24, 18)), exact: true };
    const texts = ['2026-12-24T18:00:00Z', '2026-12-24T19:00:00.000+01:00', '2026-12-24 13:00:00 -0500', '@1798135200'];
    for (const text of texts) expect(parseTime(text, now)).toEqual(exact);
  });

  it.each([
    '',
    'soon',
    '18',
    '25:00',
    '18:60',
    '13pm',
    'someday 18:00',
    '2026-02-30',
    '2026-12-24T24:00',
    '2x ago',
    '1e3',
  ])('rejects %j', (text) => expect(parseTime(text, now)).toBeUndefined());

  it('formats times so that they can be parsed back', () => {
    for (const ms of [0, 3_600_000, 86_400_000, 9 * 86_400_000]) {
      const time = new Date(now.getTime() - ms);
      expect(parseTime(formatShortTime(time, now), now)?.time).toEqual(time);
    }
  });
});

describe.each(stores)('history and point-in-time reads on %s', (name, start) => {
  const isRoster = name === 'Roster';
  const localAuthor = `${userInfo().username}@${hostname()}`;
  let store: Store;
  const ctl = (args: string[], options: RunOptions = {}) =>
    rosterctl(args, { ...options, env: { ETCDCTL_ENDPOINTS: store.endpoint, ...options.env } });
  const runOk = async (...args: string[]) => {
    const { code, stdout, stderr } = await ctl(args);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    return stdout;
  };
  /** Returns the history table with revisions and times stripped. */
  const readHistoryTable = async (...args: string[]) =>
    (await runOk('history', '-w', 'table', ...args))
      .replace(/^ *\d+ {2}(?:\d\d:\d\d:\d\d|-) +/gm, '')
      .replace(/ {2,}/g, '  ');
  beforeAll(async () => {
    store = await start();
  });
  afterAll(() => store?.stop());

  it('history shows the author, change and reason, newest first', async () => {
    await runOk('put', '/h/a', 'one', '-m', 'why not', '--author', 'ann@pc');
    await ctl(['put', '/h/a', 'two'], { env: { ETCDCTL_AUTHOR: 'bob@pc' } });
    await runOk('put', '/h/b', 'x'.repeat(100));
    await runOk('del', '/h/a', '--message', 'over');
    const head = 'REVISION  TIME  AUTHOR  CHANGE\n';
    const formatAuthor = (text: string) => (isRoster ? `${text} (unverified)` : '-');
    const formatReason = (text: string) => (isRoster ? `\n  ${text}` : '');
    const [four, three, two, one] = [
      `${formatAuthor(localAuthor)}  - /h/a${formatReason('over')}\n`,
      `${formatAuthor(localAuthor)}  + /h/b`,
      `${formatAuthor('bob@pc')}  ~ /h/a  "two"\n`,
      `${formatAuthor('ann@pc')}  + /h/a  "one"${formatReason('why not')}\n`,
    ];
    const all = await readHistoryTable('/h/');
    expect(all.startsWith(head + four + three)).toBe(true);
    expect(all.endsWith(two + one)).toBe(true);
    expect(await readHistoryTable('/h/a')).toBe(
      (head + four + two + one).replace('- /h/a', '- deleted').replaceAll(' /h/a  ', ' '),
    );
    for (const line of (await runOk('history', '/h/')).split('\n')) expect(line.length).toBeLessThanOrEqual(80);
    expect(await runOk('history', '/h/', '--keys-only')).not.toContain('two');
  });

  it('history paginates, and prints hints for omitted results', async () => {
    const first = await ctl(['history', '/h/', '--limit', '3']);
    const [, cursor] = /^to see older changes, add --cursor (\S+), or --limit 0 for all\n$/.exec(first.stderr)!;
    expect(first.stdout.trim().split('\n').length).toBeGreaterThan(3);
    expect(await readHistoryTable('/h/', '--cursor', cursor!)).toContain('+ /h/a  "one"');
    expect(await ctl(['history', '/h'])).toEqual({
      code: 0,
      stdout: '',
      stderr: 'no history found for "/h"\nhint: to see the keys under this prefix, run rosterctl history /h/\n',
    });
  });

  it('history -w json lists the newest change last', async () => {
    const { key, compactRevision, changes } = JSON.parse(await runOk('history', '/h/a', '-w', 'json'));
    expect({ key, compactRevision }).toEqual({ key: '/h/a', compactRevision: 0 });
    const author = (name: string, reason?: string) =>
      isRoster ? { time: expect.any(String), name, kind: 'claimed', ...(reason && { reason }) } : null;
    expect(changes).toEqual([
      { revision: 2, type: 'PUT', version: 1, value: 'b25l', author: author('ann@pc', 'why not') },
      { revision: 3, type: 'PUT', version: 2, value: 'dHdv', author: author('bob@pc') },
      { revision: 5, type: 'DELETE', author: author(localAuthor, 'over') },
    ]);
  });

  it("get -w fields appends its additional fields after etcd's", async () => {
    const lines = (await runOk('get', '/h/', '--prefix', '-w', 'fields', '--rev', '2')).split('\n');
    const names = lines.slice(4, -1).map((line) => /^"(\w+)"/.exec(line)![1]);
    const added = isRoster ? ['ModTime', 'ModAuthor', 'ModAuthorKind', 'ModReason'] : [];
    expect(names).toEqual(
      ['Key', 'CreateRevision', 'ModRevision', 'Version', 'Value', 'Lease'].concat(added, ['More', 'Count']),
    );
  });

  it('get, diff, restore, du and export support point-in-time reads', async () => {
    await runOk('put', '/t/a', 'good');
    if (!isRoster) {
      const { code, stderr } = await ctl(['get', '/t/a', '--at', '1s']);
      expect({ code, stderr }).toEqual({
        code: 1,
        stderr:
          'Error: --at: this cluster does not record revision timestamps\n' +
          'hint: etcd records no timestamps; use a revision from rosterctl history KEY instead\n',
      });
      return;
    }
    const { changes } = JSON.parse(await runOk('history', '/t/a', '-w', 'json'));
    const { time } = changes[0].author;
    while (Date.now() <= Date.parse(time)) await new Promise((resolve) => setTimeout(resolve, 1));
    await runOk('put', '/t/a', 'bad');
    expect(await runOk('get', '/t/a', '--at', time)).toBe('/t/a\ngood\n');
    expect((await ctl(['diff', '/t/', '--at', time])).stdout).toContain('"good" -> "bad"');
    expect(await runOk('export', '--prefix', '/t/', '--at', time)).toContain('good');
    expect(await runOk('du', '/t/', '--at', time)).toContain('4 B');
    expect(await runOk('history', '/t/', '--since', time)).toContain('"bad"');
    await runOk('restore', '/t/a', '--at', time, '--yes');
    expect(await runOk('get', '/t/a')).toBe('/t/a\ngood\n');
    expect(await runOk('history', '/t/a', '-w', 'table')).toMatch(/restored to revision \d+\n/);

    const local = await ctl(['get', '/t/a', '--at', 'now']);
    expect(local.stderr).toMatch(
      /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d [+-]\d\d:\d\d resolves to revision \d+ \(written \d\d:\d\d:\d\d\)\n$/,
    );
    const expectRejected = async (args: string[], text: string) => {
      const { code, stdout, stderr } = await ctl(args);
      expect({ failed: code !== 0, stdout }).toEqual({ failed: true, stdout: '' });
      expect(stderr).toContain(text);
    };
    await expectRejected(
      ['get', '/t/a', '--at', 'soon'],
      'Error: --at: invalid time "soon"\nhint: use a time such as "18:00", ',
    );
    await expectRejected(['get', '/t/a', '--at', '2999-01-01'], 'is in the future');
    await expectRejected(['get', '/t/a', '--at', 'now', '--rev', '1'], '--at cannot be combined with a revision');
    await expectRejected(['get', '/t/a', '--at', '@0'], ': history starts at ');
    await expectRejected(['restore', '/t/a'], 'restore requires --at, or --rev');
  });

  it("history shows a transaction's reason once, and attributes a delete to lease expiry", async () => {
    await ctl(['txn', '-m', 'all at once'], { stdin: '\nput /x/a 1\nput /x/b 1\n\n\n' });
    expect((await runOk('history', '/x/')).split('all at once')).toHaveLength(isRoster ? 2 : 1);
    await runOk('put', '/x/lease', '1', '--ttl', '1');
    await expect.poll(() => runOk('get', '/x/lease'), { timeout: 20_000 }).toBe('');
    const last = (await runOk('history', '/x/lease', '-w', 'table')).split('\n')[1]!;
    expect(last).toMatch(isRoster ? / {2}lease expired {2,}- deleted$/ : / {2}- +- +- deleted$/);
  });

  it('restore warns about a key that never existed', async () => {
    const rev = String(JSON.parse(await runOk('get', 'x', '-w', 'json')).header.revision);
    const { stdout, stderr } = await ctl(['restore', '/h/', '--rev', rev]);
    expect(stderr).toBe('key /h/ does not exist at either revision; to restore a prefix, use --prefix\n');
    expect(stdout).toContain('Nothing to change.');
  });

  it('rejects a multi-line reason', async () => {
    const { code, stderr } = await ctl(['put', '/h/a', '1', '-m', 'two\nlines']);
    expect({ code, stderr }).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('reason must be a single line'),
    });
  });

  it("omits Roster's internal records unless requested", async () => {
    await runOk('put', '/_roster/x', '1');
    expect(await runOk('history', '--limit', '0')).not.toContain('_roster');
    expect(await runOk('history', '--limit', '0', '--own')).toContain('_roster');
    expect(await runOk('history', '/_roster/')).toContain('_roster');
    const revision = String(JSON.parse(await runOk('get', 'x', '-w', 'json')).header.revision - 1);
    expect((await ctl(['diff', '/', '--rev1', revision])).code).toBe(0);
    expect((await ctl(['diff', '/', '--rev1', revision, '--own'])).stdout).toContain('+ /_roster/x');
  });

  it.runIf(isRoster)('attributes copied keys to the user who copied them, and records their source', async () => {
    const exported = await runOk('export', '--prefix', '/h/');
    await runOk('del', '/h/', '--prefix');
    await ctl(['import', '-', '--yes'], { stdin: exported });
    expect(await runOk('history', '/h/', '--limit', '0')).toMatch(/imported\s+from\s+standard\s+input/);
    const destination = await stores[0]![1]();
    try {
      const { code } = await ctl([
        'migrate',
        '--from',
        store.endpoint,
        '--to',
        destination.endpoint,
        '--prefix',
        '/h/',
      ]);
      expect(code).toBe(0);
      const destinationHistory = (await rosterctl(['--endpoints', destination.endpoint, 'history', '/h/'])).stdout;
      expect(destinationHistory).toContain(`${localAuthor} (unverified)`);
      expect(destinationHistory.replace(/\s+/g, ' ')).toContain(`copied from ${store.endpoint}`);
    } finally {
      await destination.stop();
    }
  });

  it.runIf(isRoster)('v2 commands also record the author and reason', async () => {
    const { code } = await ctl(['--api', '2', 'set', '/v2/a', '1', '-m', 'old tools']);
    expect(code).toBe(0);
    const found = (await runOk('history', '--limit', '0', '--own')).split('\n');
    expect(found.some((line) => line.includes('old tools'))).toBe(true);
  });

  it('history keeps the value of the last change before a compaction', async () => {
    for (const value of ['lost', 'kept']) await runOk('put', '/z/a', value);
    await runOk('put', '/z/b', 'old');
    const revision = JSON.parse(await runOk('get', 'x', '-w', 'json')).header.revision;
    await runOk('compaction', String(revision));
    await runOk('put', '/z/a', 'new');
    const { code, stdout, stderr } = await ctl(['history', '/z/']);
    expect({ code, stderr }).toEqual({
      code: 0,
      stderr: `revisions before ${revision} have been compacted and are no longer available\n`,
    });
    expect(stdout).toMatch(/\/z\/a {2}"new"\n.*\/z\/b {2}"old"\n/);
    expect(stdout).not.toContain('lost');
    if (isRoster) expect(stdout).toContain('/z/a  "kept"');
  });
});
