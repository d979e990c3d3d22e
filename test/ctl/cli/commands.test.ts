import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parseInteger } from '../../../ctl/input/go-text.ts';
import { formatHexId, humanizeBytes } from '../../../ctl/output/text.ts';
import { formatGoDuration } from '../../../lib/flags/duration.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { rosterctl } from '../run-ctl.ts';

describe('number formatting', () => {
  it.each([
    [0, '0 B'],
    [9, '9 B'],
    [10, '10 B'],
    [999, '999 B'],
    [1_000, '1.0 kB'],
    [20_480, '20 kB'],
    [21_500, '22 kB'],
    [999_960, '1000 kB'],
    [1_550_000, '1.6 MB'],
    [2 ** 31, '2.1 GB'],
    [2 ** 53, '9.0 PB'],
  ])('prints %d bytes as %s', (bytes, text) => expect(humanizeBytes(bytes)).toBe(text));

  it.each([
    [0, '0s'],
    [0.0005, '0.5µs'],
    [0.25, '250µs'],
    [1.5, '1.5ms'],
    [2_000, '2s'],
    [61_500, '1m1.5s'],
    [3_600_000, '1h0m0s'],
    [3_723_004, '1h2m3.004s'],
  ])('prints %d ms as %s', (ms, text) => expect(formatGoDuration(ms)).toBe(text));

  it('parses 64-bit integers as Go does', () => {
    expect(parseInteger('-9223372036854775808')).toBe(-(2n ** 63n));
    expect(parseInteger('9223372036854775808')).toEqual({
      complaint: 'strconv.ParseInt: parsing "9223372036854775808": value out of range',
    });
    expect(parseInteger('7fffffffffffffff', 16)).toBe(2n ** 63n - 1n);
    expect(parseInteger('0x1', 16)).toHaveProperty('complaint');
    expect(formatHexId(0xabcn)).toBe('0000000000000abc');
    expect(formatHexId(-1n)).toBe('ffffffffffffffff');
  });
});

describe('the command line', () => {
  it.each(['--version', '--api 2 --version', '-w json --version'])('prints the version with %s', async (line) => {
    expect(await rosterctl(line.split(' '))).toEqual(await rosterctl(['version']));
  });

  it.each([
    ['put --nope a b', 1, 'unknown flag: --nope'],
    ['--nope', 1, 'unknown flag: --nope'],
    ['nope', 1, 'unknown command "nope" for "rosterctl"'],
    ['--api 2 nope', 3, 'unknown command "nope" for "rosterctl"'],
    ['--api 4 get a', 1, 'unsupported API version "4"'],
    ['get a --limit', 1, 'flag needs an argument: --limit'],
    ['get a --limit=x', 1, 'invalid argument "x" for "--limit" flag'],
    ['get a --prefix=perhaps', 1, 'invalid argument "perhaps" for "--prefix" flag'],
    ['get a --count-only', 128, '--count-only is only for'],
    ['get a --keys-only --count-only', 128, 'cannot be set at the same time'],
    ['get a --command-timeout=5', 1, 'missing unit in duration "5"'],
    ['get a --command-timeout=x', 1, 'invalid duration "x"'],
    ['get a -w yaml', 4, 'unsupported output format'],
    ['put a b --ttl 5 --lease 12', 128, 'cannot be set at the same time'],
    ['get a --endpoints=http://[::1', 1, 'expected host:port or an http://, https:// or unix:// URL'],
    ['get a --endpoints=ftp://x', 1, 'expected host:port or an http://, https:// or unix:// URL'],
    ['get a --cert=/nonexistent', 1, 'cannot read --cert'],
    ['watch a b --prefix', 128, 'mutually exclusive'],
    ['watch a b c', 128, 'bad number of arguments'],
  ])('reports an error for: %s', async (line, code, text) => {
    const outcome = await rosterctl(line.split(' '));
    expect(outcome.stderr).toContain(text);
    expect(outcome.stderr).toMatch(/^Error: /);
    expect({ code: outcome.code, stdout: outcome.stdout }).toEqual({ code, stdout: '' });
  });

  it.each([
    ['gte a', 'unknown command "gte" for "rosterctl"', ['get'], 'rosterctl'],
    ['--api 2 mkdri a', 'unknown command "mkdri" for "rosterctl"', ['mkdir'], 'rosterctl'],
    ['member lst', 'unknown command "lst" for "rosterctl member"', ['list'], 'rosterctl member'],
    ['--endpoint 127.0.0.1:1 get a', 'unknown flag: --endpoint', ['--endpoints'], 'rosterctl get'],
    ['--endpiont 127.0.0.1:1 get a', 'unknown flag: --endpiont', ['--endpoint', '--endpoints'], 'rosterctl'],
    ['get a --prefx', 'unknown flag: --prefx', ['--prefix'], 'rosterctl get'],
    ['quite-unlike-anything', 'unknown command "quite-unlike-anything" for "rosterctl"', [], 'rosterctl'],
  ])('suggests similar names as etcdctl does: %s', async (line, message, names, usage) => {
    const { stderr, stdout } = await rosterctl(line.split(' '));
    const suggestions =
      names.length === 0 ? '' : `\n\nDid you mean this?\n${names.map((name) => `\t${name}\n`).join('')}`;
    expect({ stderr, stdout }).toEqual({
      stderr: `Error: ${message}${suggestions}\nRun '${usage} --help' for usage.\n`,
      stdout: '',
    });
  });

  it('prints a watch connection error once and keeps retrying', async () => {
    const interrupt = new AbortController();
    const { code, stderr } = await rosterctl(['watch', 'a', '--endpoints=127.0.0.1:1'], {
      signal: interrupt.signal,
      onStderr: (text) => {
        if (text.includes('hint')) interrupt.abort();
      },
    });
    expect({ code, stderr }).toEqual({
      code: 5,
      stderr: expect.stringMatching(
        /^waiting for a connection: 127\.0\.0\.1:1: connect ECONNREFUSED .*\nhint: nothing is listening at that address/,
      ),
    });
  });

  it('prints help for --help and for a command group without a subcommand', async () => {
    const help = await rosterctl(['put', '--help']);
    expect(help.stdout).toContain('rosterctl put [options] <key> <value>');
    expect(help.code).toBe(0);
    for (const group of [[], ['lease'], ['endpoint'], ['member']]) {
      const outcome = await rosterctl(group);
      expect(outcome.code).toBe(0);
      expect(outcome.stdout + outcome.stderr).toContain('Usage: rosterctl');
    }
  });
});

it('rosterctl prints its version', async () => {
  const { version } = JSON.parse(await readFile(new URL('../../../package.json', import.meta.url), 'utf8'));
  const outcome = await rosterctl(['version']);
  expect(outcome).toMatchObject({ code: 0, stderr: '' });
  expect(outcome.stdout).toMatch(
    new RegExp(`^rosterctl version: ${version}\nAPI version: 3.7\ncommit: (?:unknown|[0-9a-f]{7,})\n$`),
  );
});

describe('rosterctl against a running server', () => {
  let store: EmbeddedStore;
  beforeAll(async () => {
    store = await startEmbedded();
  });
  afterAll(() => store?.stop());
  const ctl = (line: string, options: Parameters<typeof rosterctl>[1] = {}) =>
    rosterctl(line.split(' '), { ...options, env: { ETCDCTL_ENDPOINTS: store.endpoint, ...options.env } });

  /** Runs a watch until its output satisfies `isDone`, then interrupts it. */
  async function watchUntil(line: string, isDone: (text: string) => boolean, env?: Record<string, string>) {
    const interrupt = new AbortController();
    return ctl(line, {
      signal: interrupt.signal,
      ...(env && { env }),
      onStdout: (text) => {
        if (isDone(text)) interrupt.abort();
      },
    });
  }

  it('watches a prefix with previous values, and a range set through environment variables', async () => {
    await ctl('put w/a 1');
    await ctl('put w/a 2');
    await ctl('put w/b 3');
    await ctl('del w/a');
    const outcome = await watchUntil('watch w/ --prefix --rev=2 --prev-kv', (text) =>
      text.endsWith('DELETE\nw/a\n2\nw/a\n\n'),
    );
    expect(outcome.stdout).toBe('PUT\nw/a\n1\nPUT\nw/a\n1\nw/a\n2\nPUT\nw/b\n3\nDELETE\nw/a\n2\nw/a\n\n');
    expect(outcome.code).toBe(5);
    const fromEnv = await watchUntil('watch --rev=2', (text) => text.endsWith('3\n'), {
      ETCDCTL_WATCH_KEY: 'w/b',
      ETCDCTL_WATCH_RANGE_END: 'w/c',
    });
    expect(fromEnv.stdout).toBe('PUT\nw/b\n3\n');
  });

  it('runs a command for each watch event, in order', async () => {
    await ctl('put x/a one');
    await ctl('del x/a');
    const dir = await mkdtemp(join(tmpdir(), 'rosterctl-'));
    try {
      const file = join(dir, 'show.sh');
      await writeFile(file, 'echo "$ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_VALUE $1"');
      const outcome = await watchUntil(`watch x/a --rev=1 -- /bin/sh ${file} arg`, (text) => text.includes('"DELETE"'));
      expect(outcome.stdout).toBe('PUT\nx/a\none\nDELETE\nx/a\n\n"PUT" "x/a" "one" arg\n"DELETE" "x/a" "" arg\n');
      const failing = await ctl('watch x/a --rev=1 -- /bin/false');
      expect({ code: failing.code, stderr: failing.stderr }).toEqual({
        code: 1,
        stderr: 'command ["/bin/false"] error (exit status 1)\n',
      });
    } finally {
      await rm(dir, { recursive: true });
    }
  });

  it('keeps a lease alive until it is revoked', async () => {
    const { stdout } = await ctl('lease grant 2');
    const id = /lease (\w+) granted with TTL\(2s\)/.exec(stdout)![1]!;
    let revoked = false;
    const outcome = await ctl(`lease keep-alive ${id}`, {
      onStdout: (text) => {
        if (text.split('\n').length < 3 || revoked) return;
        revoked = true;
        void ctl(`lease revoke ${id}`);
      },
    });
    expect(outcome.stdout).toMatch(
      new RegExp(`^(lease ${id} keepalived with TTL\\(2\\)\n){2,}lease ${id} expired or revoked.\n$`),
    );
    expect(outcome.code).toBe(0);
  });

  it('filters keys by revision', async () => {
    await ctl('put f/a 1');
    const filtered = await ctl('get f/ --prefix --min-mod-rev=1000000');
    expect(filtered).toEqual({ code: 0, stdout: '', stderr: '' });
    expect((await ctl('get f/ --prefix --max-create-rev=1000000')).stdout).toBe('f/a\n1\n');
  });

  it('queries every endpoint, and reports an unreachable endpoint alongside the healthy ones', async () => {
    const dead = `127.0.0.1:${await freePort()}`;
    const flags = `--endpoints=${store.endpoint},${dead} --dial-timeout=3s`;
    const status = await ctl(`endpoint status ${flags}`);
    expect(status.stdout).toMatch(
      new RegExp(
        `^${store.endpoint}, [0-9a-f]+, 3[.0-9]+, [.0-9]*, \\d.*B, \\d.*B, \\d+%, .*B, true, false, \\d+, \\d+, \\d+, , , false\n$`,
      ),
    );
    expect(status.stderr).toContain(`Failed to get the status of endpoint ${dead} (${dead}: connect ECONNREFUSED`);
    expect(status.code).toBe(1);
    const health = await ctl(`endpoint health ${flags}`);
    expect(health.stdout).toMatch(new RegExp(`^${store.endpoint} is healthy: .* took = [\\d.]+(µs|ms|s)\n$`));
    expect(health.stderr).toContain(`${dead} is unhealthy: failed to commit proposal: ${dead}: connect ECONNREFUSED`);
    expect(health.stderr).toMatch(/Error: unhealthy cluster\nhint: run rosterctl doctor/);
    expect(health.code).toBe(1);
  });

  it('accepts global flags before and after the command, and from the environment', async () => {
    await ctl('put g/a 1');
    const { stdout } = await rosterctl(['--endpoints', store.endpoint, '--hex', 'get', 'g/a']);
    expect(stdout).toBe('\\x67\\x2f\\x61\n\\x31\n');
    expect((await ctl('get g/a', { env: { ETCDCTL_HEX: 'true' } })).stdout).toBe(stdout);
    expect((await ctl('get g/a --hex=false', { env: { ETCDCTL_HEX: 'false' } })).stdout).toBe('g/a\n1\n');
  });

  it('prompts for each section of a transaction, accepts quoted keys and rejects malformed lines', async () => {
    const stdin = 'value("\\x74/\\u00e9") = `x`\n\n\nput "t/a b" \'c d\'\nget --prefix=true t/\n\n';
    const outcome = await ctl('txn -i', { stdin });
    expect(outcome.stdout).toBe(
      'compares:\nsuccess requests (get, put, del):\nfailure requests (get, put, del):\nFAILURE\n\nOK\n\nt/a b\nc d\n',
    );
    expect(
      (await ctl('txn', { stdin: 'mod("t/a b") != "0"\nlease("t/a b") = "0"\n\ndel t/ --prefix\n\n\n' })).stdout,
    ).toBe('SUCCESS\n\n1\n');
    for (const bad of [
      'mod(a) > "0"',
      'mod("a) > "0"',
      'mod("a") ~ "0"',
      'val("a") = x',
      'lease("a") = "zz"',
      'mod "a"',
    ]) {
      const rejected = await ctl('txn', { stdin: `${bad}\n\n\n\n` });
      expect({ code: rejected.code, stderr: rejected.stderr }).toEqual({
        code: 3,
        stderr: expect.stringContaining(bad),
      });
    }
    for (const bad of ['put a', 'get', 'frob a', 'put a b --nope']) {
      expect((await ctl('txn', { stdin: `\n${bad}\n\n\n` })).code).toBe(3);
    }
  });

  it('runs watch commands from stdin line by line', async () => {
    await ctl('put i/a 1');
    const stdin =
      'nonsense\n\nwatch\nwatch i/a --rev=1\nwatch "i/b" --rev=1 -- sh -c "echo ran $ETCD_WATCH_KEY"\nprogress\n';
    const interrupt = new AbortController();
    const outcome = await ctl('watch --interactive', {
      stdin,
      keepStdinOpen: true,
      signal: AbortSignal.any([interrupt.signal, AbortSignal.timeout(20_000)]),
      onStdout: (text) => {
        if (text.includes('i/a') && !text.includes('i/b')) void ctl('put i/b 1');
        if (text.includes('ran')) interrupt.abort();
      },
    });
    expect(outcome.stdout).toContain('PUT\ni/a\n1\n');
    expect(outcome.stdout).toContain('PUT\ni/b\n1\n');
    expect(outcome.stdout).toContain('ran "i/b"\n');
    expect(outcome.stderr).toContain('Invalid command nonsense (only support watch)');
    expect(outcome.stderr).toContain('Invalid command:  (watch and progress supported)');
    expect(outcome.stderr).toContain('Invalid command watch (command type or key is not provided)');
    const ended = await ctl('watch -i', { stdin: 'watch i/z\n' });
    expect({ code: ended.code, stderr: ended.stderr }).toEqual({
      code: 3,
      stderr: 'Error: error reading watch request line: EOF\n',
    });
    const invalid = await ctl('watch -i', { stdin: 'watch i/z --\n', keepStdinOpen: true });
    expect(invalid.code).toBe(128);
  });

  it('prints watch progress on request', async () => {
    const interrupt = new AbortController();
    const outcome = await ctl('watch -i', {
      stdin: 'watch p/none\n',
      keepStdinOpen: true,
      signal: AbortSignal.any([interrupt.signal, AbortSignal.timeout(20_000)]),
      repeatedInput: 'progress\n',
      onStdout: (text) => {
        if (text.includes('progress notify')) interrupt.abort();
      },
    });
    expect(outcome.stdout).toMatch(/^progress notify: \d+\n/);
  });

  it('reads flags from their environment variables', async () => {
    await ctl('put e/a 1');
    const env = { ETCDCTL_WRITE_OUT: 'fields', ETCDCTL_COMMAND_TIMEOUT: '10s', ETCDCTL_INSECURE_TRANSPORT: 'true' };
    expect((await ctl('get e/a', { env })).stdout).toContain('"Key" : "e/a"');
    expect((await ctl('get e/a -w simple', { env })).stdout).toBe('e/a\n1\n');
    expect((await ctl('get e/a', { env: { ETCDCTL_HEX: 'perhaps' } })).code).toBe(1);
    expect(
      (await ctl('get e/a', { env: { ETCDCTL_INSECURE_TRANSPORT: 'false', ETCDCTL_DIAL_TIMEOUT: '2s' } })).stderr,
    ).toMatch(/does not use TLS on this port\nhint: use an http:/);
    expect((await ctl('--debug get e/a')).stderr).toBe(`endpoints: ${store.endpoint}\n`);
    expect((await ctl('get e/a --max-request-bytes=x')).code).toBe(1);
  });

  it('prints encoded protobuf with -w protobuf', async () => {
    await ctl('put pb/a 1');
    const { stdout } = await ctl('get pb/a -w protobuf');
    expect(stdout).toContain('pb/a');
    expect((await ctl('endpoint status -w protobuf')).stderr).toBe('Error: protobuf not supported as output format\n');
    expect((await ctl('watch pb/a --rev 1 -w table')).code).toBe(4);
  });

  it('warns before deleting a range so that the user can interrupt it', async () => {
    for (const key of ['v/a', 'v/b', 'v/c']) await ctl(`put ${key} 1`);
    const interrupt = new AbortController();
    const stopped = await ctl('del v/a v/c', { signal: interrupt.signal, onStderr: () => interrupt.abort() });
    expect(stopped.stderr).toMatch(/^Warning: Keys between "v\/a" and "v\/c" will be deleted\. Please interrupt/);
    expect({ code: stopped.code, stdout: stopped.stdout }).toEqual({ code: 5, stdout: '' });
    expect((await ctl('del v/a v/c --range')).stdout).toBe('2\n');
    expect(await ctl('del v/c v/d')).toMatchObject({ code: 0, stdout: '1\n' });
  });
});
