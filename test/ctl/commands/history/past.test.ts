import { hostname, userInfo } from 'node:os';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parseTime, shortTime } from '../../../../ctl/output/time.ts';
import { type RunOptions, rosterctl } from '../../run-ctl.ts';
import { type Store, stores } from '../../stores.ts';

describe('time parsing', () => {
  /** A Thursday, in the local time zone. */
  const now = new Date(2026, 11, 24, 3, 10, 5);
  const read = (text: string) => {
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
  ])('parses %s', (text, time) => expect(read(text)).toBe(time));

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
      expect(parseTime(shortTime(time, now), now)?.time).toEqual(time);
    }
  });
});

describe.each(stores)('history and point-in-time reads on %s', (name, start) => {
  const isRoster = name === 'Roster';
  const me = `${userInfo().username}@${hostname()}`;
  let store: Store;
  const ctl = (args: string[], options: RunOptions = {}) =>
    rosterctl(args, { ...options, env: { ETCDCTL_ENDPOINTS: store.endpoint, ...options.env } });
  const said = async (...args: string[]) => {
    const { code, stdout, stderr } = await ctl(args);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    return stdout;
  };
  /** Returns the history table with revisions and times stripped. */
  const table = async (...args: string[]) =>
    (await said('history', '-w', 'table', ...args))
      .replace(/^ *\d+ {2}(?:\d\d:\d\d:\d\d|-) +/gm, '')
      .replace(/ {2,}/g, '  ');
  beforeAll(async () => {
    store = await start();
  });
  afterAll(() => store?.stop());

  it('history shows the author, change and reason, newest first', async () => {
    await said('put', '/h/a', 'one', '-m', 'why not', '--author', 'ann@pc');
    await ctl(['put', '/h/a', 'two'], { env: { ETCDCTL_AUTHOR: 'bob@pc' } });
    await said('put', '/h/b', 'x'.repeat(100));
    await said('del', '/h/a', '--message', 'over');
    const head = 'REVISION  TIME  AUTHOR  CHANGE\n';
    const who = (text: string) => (isRoster ? `${text} (unverified)` : '-');
    const why = (text: string) => (isRoster ? `\n  ${text}` : '');
    const [four, three, two, one] = [
      `${who(me)}  - /h/a${why('over')}\n`,
      `${who(me)}  + /h/b`,
      `${who('bob@pc')}  ~ /h/a  "two"\n`,
      `${who('ann@pc')}  + /h/a  "one"${why('why not')}\n`,
    ];
    const all = await table('/h/');
    expect(all.startsWith(head + four + three)).toBe(true);
    expect(all.endsWith(two + one)).toBe(true);
    expect(await table('/h/a')).toBe(
      (head + four + two + one).replace('- /h/a', '- deleted').replaceAll(' /h/a  ', ' '),
    );
    for (const line of (await said('history', '/h/')).split('\n')) expect(line.length).toBeLessThanOrEqual(80);
    expect(await said('history', '/h/', '--keys-only')).not.toContain('two');
  });

  it('history paginates, and prints hints for omitted results', async () => {
    const first = await ctl(['history', '/h/', '--limit', '3']);
    const [, cursor] = /^to see older changes, add --cursor (\S+), or --limit 0 for all\n$/.exec(first.stderr)!;
    expect(first.stdout.trim().split('\n').length).toBeGreaterThan(3);
    expect(await table('/h/', '--cursor', cursor!)).toContain('+ /h/a  "one"');
    expect(await ctl(['history', '/h'])).toEqual({
      code: 0,
      stdout: '',
      stderr: 'no history found for "/h"\nhint: to see the keys under this prefix, run rosterctl history /h/\n',
    });
  });

  it('history -w json keeps its original format, with the newest change last', async () => {
    const { key, compactRevision, changes } = JSON.parse(await said('history', '/h/a', '-w', 'json'));
    expect({ key, compactRevision }).toEqual({ key: '/h/a', compactRevision: 0 });
    const author = (name: string, reason?: string) =>
      isRoster ? { time: expect.any(String), name, kind: 'claimed', ...(reason && { reason }) } : null;
    expect(changes).toEqual([
      { revision: 2, type: 'PUT', version: 1, value: 'b25l', author: author('ann@pc', 'why not') },
      { revision: 3, type: 'PUT', version: 2, value: 'dHdv', author: author('bob@pc') },
      { revision: 5, type: 'DELETE', author: author(me, 'over') },
    ]);
  });

  it("get -w fields appends its additional fields after etcd's", async () => {
    const lines = (await said('get', '/h/', '--prefix', '-w', 'fields', '--rev', '2')).split('\n');
    const names = lines.slice(4, -1).map((line) => /^"(\w+)"/.exec(line)![1]);
    const added = isRoster ? ['ModTime', 'ModAuthor', 'ModAuthorKind', 'ModReason'] : [];
    expect(names).toEqual(
      ['Key', 'CreateRevision', 'ModRevision', 'Version', 'Value', 'Lease'].concat(added, ['More', 'Count']),
    );
  });

  it('get, diff, restore, du and export support point-in-time reads', async () => {
    await said('put', '/t/a', 'good');
    if (!isRoster) {
      const { code, stderr } = await ctl(['get', '/t/a', '--at', '1s']);
      expect({ code, stderr }).toEqual({
        code: 1,
        stderr:
          'Error: --at: this cluster does not record revision timestamps\n' +
          'hint: timestamps require Roster 0.2.0 or later; use a revision from rosterctl history KEY instead\n',
      });
      return;
    }
    const { changes } = JSON.parse(await said('history', '/t/a', '-w', 'json'));
    const { time } = changes[0].author;
    while (Date.now() <= Date.parse(time)) await new Promise((resolve) => setTimeout(resolve, 1));
    await said('put', '/t/a', 'bad');
    expect(await said('get', '/t/a', '--at', time)).toBe('/t/a\ngood\n');
    expect((await ctl(['diff', '/t/', '--at', time])).stdout).toContain('"good" -> "bad"');
    expect(await said('export', '--prefix', '/t/', '--at', time)).toContain('good');
    expect(await said('du', '/t/', '--at', time)).toContain('4 B');
    expect(await said('history', '/t/', '--since', time)).toContain('"bad"');
    await said('restore', '/t/a', '--at', time, '--yes');
    expect(await said('get', '/t/a')).toBe('/t/a\ngood\n');
    expect(await said('history', '/t/a', '-w', 'table')).toMatch(/restored to revision \d+\n/);

    const local = await ctl(['get', '/t/a', '--at', 'now']);
    expect(local.stderr).toMatch(
      /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d [+-]\d\d:\d\d resolves to revision \d+ \(written \d\d:\d\d:\d\d\)\n$/,
    );
    const refused = async (args: string[], text: string) => {
      const { code, stdout, stderr } = await ctl(args);
      expect({ failed: code !== 0, stdout }).toEqual({ failed: true, stdout: '' });
      expect(stderr).toContain(text);
    };
    await refused(
      ['get', '/t/a', '--at', 'soon'],
      'Error: --at: invalid time "soon"\nhint: use a time such as "18:00", ',
    );
    await refused(['get', '/t/a', '--at', '2999-01-01'], 'is in the future');
    await refused(['get', '/t/a', '--at', 'now', '--rev', '1'], '--at cannot be combined with a revision');
    await refused(['get', '/t/a', '--at', '@0'], ': history starts at ');
    await refused(['restore', '/t/a'], 'restore requires --at, or --rev');
  });

  it("history shows a transaction's reason once, and attributes a delete to lease expiry", async () => {
    await ctl(['txn', '-m', 'all at once'], { stdin: '\nput /x/a 1\nput /x/b 1\n\n\n' });
    expect((await said('history', '/x/')).split('all at once')).toHaveLength(isRoster ? 2 : 1);
    await said('put', '/x/lease', '1', '--ttl', '1');
    await expect.poll(() => said('get', '/x/lease'), { timeout: 20_000 }).toBe('');
    const last = (await said('history', '/x/lease', '-w', 'table')).split('\n')[1]!;
    expect(last).toMatch(isRoster ? / {2}lease expired {2,}- deleted$/ : / {2}- +- +- deleted$/);
  });

  it('restore warns about a key that never existed', async () => {
    const rev = String(JSON.parse(await said('get', 'x', '-w', 'json')).header.revision);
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
    await said('put', '/_roster/x', '1');
    expect(await said('history', '--limit', '0')).not.toContain('_roster');
    expect(await said('history', '--limit', '0', '--own')).toContain('_roster');
    expect(await said('history', '/_roster/')).toContain('_roster');
    const revision = String(JSON.parse(await said('get', 'x', '-w', 'json')).header.revision - 1);
    expect((await ctl(['diff', '/', '--rev1', revision])).code).toBe(0);
    expect((await ctl(['diff', '/', '--rev1', revision, '--own'])).stdout).toContain('+ /_roster/x');
  });

  it.runIf(isRoster)('attributes copied keys to the user who copied them, and records their source', async () => {
    const exported = await said('export', '--prefix', '/h/');
    await said('del', '/h/', '--prefix');
    await ctl(['import', '-', '--yes'], { stdin: exported });
    expect(await said('history', '/h/', '--limit', '0')).toMatch(/imported\s+from\s+standard\s+input/);
    const copy = await stores[0]![1]();
    try {
      const { code } = await ctl(['migrate', '--from', store.endpoint, '--to', copy.endpoint, '--prefix', '/h/']);
      expect(code).toBe(0);
      const there = (await rosterctl(['--endpoints', copy.endpoint, 'history', '/h/'])).stdout;
      expect(there).toContain(`${me} (unverified)`);
      expect(there.replace(/\s+/g, ' ')).toContain(`copied from ${store.endpoint}`);
    } finally {
      await copy.stop();
    }
  });

  it.runIf(isRoster)('v2 commands also record the author and reason', async () => {
    const { code } = await ctl(['--api', '2', 'set', '/v2/a', '1', '-m', 'old tools']);
    expect(code).toBe(0);
    const found = (await said('history', '--limit', '0', '--own')).split('\n');
    expect(found.some((line) => line.includes('old tools'))).toBe(true);
  });

  it('history keeps the value of the last change before a compaction', async () => {
    for (const value of ['lost', 'kept']) await said('put', '/z/a', value);
    await said('put', '/z/b', 'old');
    const revision = JSON.parse(await said('get', 'x', '-w', 'json')).header.revision;
    await said('compaction', String(revision));
    await said('put', '/z/a', 'new');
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
