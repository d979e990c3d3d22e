import { Writable } from 'node:stream';
import { Command } from 'commander';
import { describe, expect, it } from 'vitest';
import { formatTableLines } from '../../../core/util/text-table.ts';
import { selectApi } from '../../../ctl/cli/api-version.ts';
import { createGlobalOptions } from '../../../ctl/cli/globals.ts';
import { Context, type Io } from '../../../ctl/context/context.ts';
import { addV2GlobalFlags } from '../../../ctl/etcdctl/v2/globals.ts';
import { LatencyStats, RequestPacer } from '../../../ctl/etcdctl/v3/load.ts';
import { resolveAbbreviation } from '../../../ctl/input/arguments.ts';
import { goQuote, goUnquote, parseUnsigned, splitCommandLine } from '../../../ctl/input/go-text.ts';
import { ProgressBar } from '../../../ctl/output/progress-bar.ts';

describe('Go-style strings and numbers', () => {
  it.each([
    ['plain', '"plain"'],
    ['a "b"\\\n\t\x07', '"a \\"b\\"\\\\\\n\\t\\a"'],
    ['\x00\x7f', '"\\x00\\x7f"'],
    ['\u00e9\u4e2d\u{1f600}', '"\u00e9\u4e2d\u{1f600}"'],
    ['\u200b\u{e0001}', '"\\u200b\\U000e0001"'],
    [new Uint8Array([0x61, 0xff, 0xfe]), '"a\\xff\\xfe"'],
  ])('quotes %j as %s', (value, quoted) => expect(goQuote(value)).toBe(quoted));

  it.each([
    ['"a\\x62\\u00e9" rest', 'ab\xc3\xa9', ' rest'],
    ['`raw\\n`) x', 'raw\\n', ') x'],
    ['"\\n\\t\\"\\\\"', '\n\t"\\', ''],
    ['"\\101\\U0001f600"', 'A\xf0\x9f\x98\x80', ''],
    ['""', '', ''],
  ])('unquotes %s', (text, value, rest) => expect(goUnquote(text)).toEqual({ value, rest }));

  it.each(['', 'x', '"open', '"bad \\q"', "'single'"])('rejects %s as a quoted string', (text) => {
    expect(goUnquote(text)).toBeUndefined();
  });

  it('splits lines as etcdctl does', () => {
    expect(splitCommandLine('put a \'b c\' "d\\x41 e"  --lease=1')).toEqual(['put', 'a', 'b c', 'dA e', '--lease=1']);
    expect(splitCommandLine('')).toEqual([]);
  });

  it('parses unsigned numbers as Go does', () => {
    expect(parseUnsigned('ffffffffffffffff', 16)).toBe(2n ** 64n - 1n);
    expect(parseUnsigned('10000000000000000', 16)).toHaveProperty('complaint');
    expect(parseUnsigned('-1')).toHaveProperty('complaint');
  });
});

describe('command names', () => {
  it('can be abbreviated to any unambiguous prefix', () => {
    expect(resolveAbbreviation(['lease', 'lock'], 'le')).toBe('lease');
    expect(resolveAbbreviation(['lease', 'lock'], 'l')).toBeUndefined();
    expect(resolveAbbreviation(['get', 'getter'], 'get')).toBe('get');
    expect(resolveAbbreviation(['get'], '')).toBeUndefined();
  });

  it.each([
    ['get a', {}, 3, 'get'],
    ['get a', { ETCDCTL_API: '2' }, 2, 'get'],
    ['--api 2 get a', {}, 2, 'get'],
    ['get a --api=3', { ETCDCTL_API: '2' }, 3, 'get'],
    ['ls', {}, 2, 'ls'],
    ['txn', { ETCDCTL_API: '2' }, 3, 'txn'],
    ['--endpoints put rm x', {}, 2, 'rm'],
    ['-w json mem list', {}, 3, 'member'],
    ['setd x', {}, 2, 'setdir'],
    ['lock x -- echo --api 2', {}, 3, 'lock'],
  ])('determine the command and API version: %s with %j', (line, env, generation, name) => {
    expect(selectApi(line.split(' '), env)).toMatchObject({ generation, name });
  });

  it('are recognized after any global flag that takes a value', () => {
    const v2Command = new Command();
    addV2GlobalFlags(v2Command, new Context({ env: {}, signal: new AbortController().signal } as unknown as Io));
    for (const { required, long, short } of [...createGlobalOptions(), ...v2Command.options]) {
      if (!required) continue;
      for (const flag of [long, short]) {
        if (flag !== undefined)
          expect(selectApi([flag!, 'some value', 'put', 'a'], {}), flag).toMatchObject({ name: 'put' });
      }
    }
  });
});

it('a table sizes its columns to fit the cells and wraps long cells', () => {
  expect(formatTableLines(['a_b', 'c'], [['1', 'two words '.repeat(5).trim()]])).toEqual([
    '+-----+-------------------------------+',
    '| A B |               C               |',
    '+-----+-------------------------------+',
    '|   1 | two words two words two words |',
    '|     |           two words two words |',
    '+-----+-------------------------------+',
  ]);
  expect(formatTableLines(['x'], [])).toEqual(['+---+', '| X |', '+---+']);
});

describe('a progress bar', () => {
  class FakeTerminal extends Writable {
    text = '';
    isTTY: boolean;

    constructor(isTTY: boolean) {
      super();
      this.isTTY = isTTY;
    }

    override _write(chunk: Buffer, _encoding: string, done: () => void): void {
      this.text += chunk;
      done();
    }
  }

  it('is drawn on a terminal and cleared when done', () => {
    const terminal = new FakeTerminal(true);
    const bar = new ProgressBar(terminal, 'saving');
    bar.show(500, 1_000);
    bar.show(501, 1_000);
    bar.show(1_000, 1_000);
    bar.end();
    const half = `${'='.repeat(15)}${' '.repeat(15)}`;
    expect(terminal.text).toBe(
      `\rsaving [${half}] 50% 500 B of 1.0 kB\x1b[K\rsaving [${'='.repeat(30)}] 100% 1.0 kB of 1.0 kB\x1b[K\r\x1b[K`,
    );
  });

  it('is not drawn when the output is not a terminal', () => {
    const file = new FakeTerminal(false);
    const bar = new ProgressBar(file, 'saving');
    bar.show(1, 1);
    bar.end();
    expect(file.text).toBe('');
  });
});

describe('load generation', () => {
  it('stops after its duration, or when it is aborted', async () => {
    const pace = new RequestPacer(1_000, 0.05);
    let iterations = 0;
    while (await pace.next(new AbortController().signal)) iterations++;
    expect(iterations).toBeGreaterThan(0);
    expect(iterations).toBeLessThanOrEqual(50);
    expect(await new RequestPacer(1, 60).next(AbortSignal.abort())).toBe(false);
  });

  it('summarizes results and errors', () => {
    const results = new LatencyStats();
    for (const seconds of [0.1, 0.2, 0.3]) results.add(seconds, undefined);
    results.add(9, 'failed');
    results.add(9, 'failed');
    expect({ results: results.count, slowest: results.slowest }).toEqual({ results: 3, slowest: 0.3 });
    expect(results.stddev).toBeCloseTo(0.0816, 3);
    expect([...results.errors]).toEqual([['failed', 2]]);
    expect(new LatencyStats().stddev).toBe(0);
  });
});
