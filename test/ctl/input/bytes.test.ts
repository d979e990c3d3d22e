import { spawn } from 'node:child_process';
import { PassThrough, Writable } from 'node:stream';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { run } from '../../../ctl/cli/run.ts';
import { recoverRawInput } from '../../../ctl/input/raw-input.ts';
import { bytesToText } from '../../../lib/text/byte-text.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { rosterctlMain } from '../../support/roster.ts';
import { scaleRuns } from '../../support/tier.ts';

/** Two keys that would collide if their last byte were replaced with U+FFFD. */
const [FE, FF] = [Buffer.from('k\xfe', 'latin1'), Buffer.from('k\xff', 'latin1')];
const [fe, ff] = [bytesToText(FE), bytesToText(FF)];

let store: EmbeddedStore;
let client: Client;
beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

interface Outcome {
  code: number | null;
  stdout: Buffer;
  stderr: string;
}

/** Runs a child process and collects its output. */
function runProcess(file: string, args: readonly string[], stdin: Buffer = Buffer.alloc(0)): Promise<Outcome> {
  const child = spawn(file, args, { env: { PATH: process.env.PATH } });
  child.stdin.end(stdin);
  const out: Buffer[] = [];
  let stderr = '';
  child.stdout.on('data', (chunk: Buffer) => out.push(chunk));
  child.stderr.on('data', (chunk: Buffer) => {
    stderr += chunk.toString();
  });
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (code) => resolve({ code, stdout: Buffer.concat(out), stderr }));
  });
}

/** Runs rosterctl with raw byte arguments. Node.js cannot pass non-UTF-8 arguments, so this goes through xargs. */
function runWithRawArgs(...args: readonly Uint8Array[]): Promise<Outcome> {
  const command = ['-0', process.execPath, '--no-warnings', rosterctlMain, '--endpoints', store.endpoint];
  return runProcess('xargs', command, Buffer.concat(args.flatMap((arg) => [arg, Buffer.of(0)])));
}

/**
 * Runs rosterctl in-process, with arguments in the form that recoverRawInput returns. Interrupts it once the output contains
 * `until`.
 */
async function rosterctl(args: readonly string[], stdin: Buffer = Buffer.alloc(0), until?: Buffer): Promise<Outcome> {
  const interrupt = new AbortController();
  const createCollector = () => {
    const chunks: Buffer[] = [];
    const write = (chunk: Buffer, _: string, done: () => void) => {
      chunks.push(chunk);
      if (until !== undefined && Buffer.concat(chunks).includes(until)) interrupt.abort();
      done();
    };
    return { chunks, stream: new Writable({ write }) };
  };
  const [out, err] = [createCollector(), createCollector()];
  const input = new PassThrough();
  input.write(stdin);
  if (until === undefined) input.end();
  const io = { stdin: input, stdout: out.stream, stderr: err.stream, env: { PATH: process.env.PATH } };
  const code = await run(['--endpoints', store.endpoint, ...args], { ...io, signal: interrupt.signal });
  input.destroy();
  return { code, stdout: Buffer.concat(out.chunks), stderr: Buffer.concat(err.chunks).toString() };
}

const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1');

describe('non-UTF-8 bytes', () => {
  it('round-trip unchanged through command-line arguments', async () => {
    const typical = fc.constantFrom(0xff, 0x80, 0xc3, 0xa9, 0xe2, 0x82, 0xac, 0xed, 0xa0, 0xf0, 0x0a, 0x20, 0x2d);
    const bytes = fc.array(fc.oneof(fc.integer({ min: 1, max: 255 }), typical), { minLength: 1, maxLength: 12 });
    const texts = fc.oneof(bytes.map(Buffer.from), fc.string({ unit: 'grapheme', minLength: 1 }).map(Buffer.from));
    const word = texts.filter((text) => !text.includes(0));
    await fc.assert(
      fc.property(word, word, async (key, value) => {
        const dashes = Buffer.from('--');
        expect(await runWithRawArgs(Buffer.from('put'), dashes, key, value)).toMatchObject({ code: 0, stderr: '' });
        const { stdout } = await runWithRawArgs(Buffer.from('get'), dashes, key);
        expect(stdout).toEqual(Buffer.concat([key, Buffer.from('\n'), value, Buffer.from('\n')]));
      }),
      {
        numRuns: scaleRuns(6),
        examples: [
          [FE, FF],
          [Buffer.from('\ufffd'), Buffer.from('\ufffd\xff', 'latin1')],
        ],
      },
    );
  });

  it('are preserved by every command that takes keys, values or prefixes', async () => {
    const runOk = async (args: readonly string[], stdin?: Buffer, until?: Buffer) => {
      const outcome = await rosterctl(args, stdin, until);
      expect(outcome.stderr).toBe('');
      return outcome.stdout;
    };
    await runOk(['put', fe, 'one']);
    await runOk(['put', ff, 'two']);
    expect(await runOk(['get', fe, ff])).toEqual(latin1('k\xfe\none\n'));
    expect(await runOk(['get', fe, '--prefix', '--keys-only'])).toEqual(latin1('k\xfe\n\n'));
    expect(await runOk(['get', ff, '--from-key', '--limit', '1'])).toEqual(latin1('k\xff\ntwo\n'));
    expect((await runOk(['history', ff])).toString()).toMatch(/\+ "two"/);
    expect(await runOk(['du', ff])).toEqual(latin1('total, 0, 0 B, 0 B\n'));
    expect((await runOk(['du', '-w', 'json'])).toString()).toContain('"name":"base64:a/8="');
    expect(await runOk(['watch', ff, '--rev', '1'], undefined, latin1('two\n'))).toEqual(latin1('PUT\nk\xff\ntwo\n'));
    const exported = await runOk(['export', '--prefix', ff]);
    await runOk(['put', ff, bytesToText(latin1('\xe9t\xe9'))]);
    expect((await runOk(['diff', ff, '--rev1', '1'])).toString()).toContain('+ "k\\xff"  "\\xe9t\\xe9"');
    await runOk(['import', '-', '--yes', '--prune'], exported);
    expect(Buffer.from((await client.get(FF))!.value).toString()).toBe('two');
    await runOk(['restore', ff, '--rev', String((await client.get(FF))!.mod_revision - 1), '--yes']);
    expect(Buffer.from((await client.get(FF))!.value)).toEqual(latin1('\xe9t\xe9'));
    expect((await runOk(['del', ff])).toString()).toBe('1\n');
    expect((await client.getPrefix('k')).kvs).toHaveLength(1);
  });

  it('are preserved by locks, elections and the commands they run', async () => {
    // biome-ignore lint/suspicious/noTemplateCurlyInString: a shell script
    const script = 'printf "%s:%s:%s" "${ETCD_LOCK_KEY%/*}" "$1" "$2"';
    const { stdout } = await rosterctl(['lock', ff, '--', 'sh', '-c', script, 'sh', fe, 'a\n\n']);
    expect(stdout).toEqual(latin1('k\xff:k\xfe:a\n\n'));
    const leader = await rosterctl(['elect', ff, fe], undefined, latin1('\nk\xfe\n'));
    expect(leader.stdout.subarray(0, 3)).toEqual(latin1('k\xff/'));
  });

  it('are preserved in role permissions', async () => {
    await rosterctl(['role', 'add', 'r']);
    await rosterctl(['role', 'grant-permission', 'r', 'read', ff]);
    expect((await rosterctl(['role', 'get', 'r'])).stdout).toEqual(latin1('Role r\nKV Read:\n\tk\xff\nKV Write:\n'));
    const revoked = await rosterctl(['role', 'revoke-permission', 'r', ff]);
    expect(revoked.stdout).toEqual(latin1('Permission of key k\xff is revoked from role r\n'));
  });

  it('are preserved in lines read from stdin', async () => {
    const lines = latin1('\nput x "\xe9t"\nput "y\\xff" \xff\xa0z\nput z "a\xe2\x80\xa8b"\n\n\n');
    expect(await rosterctl(['txn'], lines)).toMatchObject({ code: 0, stderr: '' });
    expect(Buffer.from((await client.get('x'))!.value)).toEqual(latin1('\xe9t'));
    expect(Buffer.from((await client.get(latin1('y\xff')))!.value)).toEqual(latin1('\xff\xa0z'));
    expect(Buffer.from((await client.get('z'))!.value).toString()).toBe('a\u2028b');
    const watched = await rosterctl(['watch', '-i'], latin1('watch --rev=1 "y\xff"\n'), latin1('z\n'));
    expect(watched.stdout).toEqual(latin1('PUT\ny\xff\n\xff\xa0z\n'));
  });

  it('are preserved in environment variables', async () => {
    await client.put(FF, 'here');
    const command = `'${process.execPath}' '${rosterctlMain}' --endpoints ${store.endpoint} watch --rev 1`;
    const script = `export ETCDCTL_WATCH_KEY=$(printf 'k\\377'); exec ${command} -- sh -c 'printf %s "$ETCDCTL_WATCH_KEY"; kill $PPID'`;
    const { stdout } = await runProcess('sh', ['-c', script]);
    expect(stdout.subarray(-2)).toEqual(FF);
  });

  it.each([
    ['user', 'add', 'u:\udcff'],
    ['role', 'add', '\udcff'],
    ['role', 'grant-permission', '\udcff', 'read', 'k'],
    ['snapshot', 'status', '\udcff'],
    ['get', 'a', '--cacert', '\udcff'],
    ['get', 'a', '--user', 'root:\udcff'],
    ['--api', '2', 'set', '/a', '\udcff'],
    ['--api', '2', '-u', '\udcff:x', 'get', '/a'],
    ['member', 'add', '\udcff', '--peer-urls', 'http://127.0.0.1:1'],
  ])('are rejected where UTF-8 is required: %s %s %s', async (...args) => {
    const { code, stderr } = await rosterctl(args);
    expect({ code: code !== 0, stderr }).toEqual({
      code: true,
      stderr: expect.stringMatching(/xff.*is not valid UTF-8/),
    });
  });

  it('are rejected on platforms that cannot distinguish them from U+FFFD', () => {
    const env = { ETCDCTL_USER: 'root' };
    expect(() => recoverRawInput(['get', 'a\ufffd'], env, 'darwin')).toThrow(
      '"a\ufffd" may have contained non-UTF-8 bytes',
    );
    expect(() => recoverRawInput(['get'], { ETCDCTL_WATCH_KEY: '\ufffd' }, 'darwin')).toThrow(
      'may have contained non-UTF-8 bytes',
    );
    expect(recoverRawInput(['get', 'a\ufffd'], env, 'win32').args).toEqual(['get', 'a\ufffd']);
    expect(recoverRawInput(['get', 'é'], env, 'darwin')).toEqual({ args: ['get', 'é'], env });
  });
});
