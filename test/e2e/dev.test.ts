import { spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { Client } from '../../client/client.ts';
import { publishedKey } from '../../model/renderer-report.ts';
import { rosterctlMain, rosterMain } from '../support/roster.ts';

/**
 * `npm start` runs the store, services, registrator and renderer as a demonstration, and removes its files at the end.
 */
it('roster dev updates a file when services start and stop, and cleans up at Ctrl-C', async () => {
  const child = spawn(process.execPath, [rosterMain, 'dev'], { stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  const gone = new Promise<number | null>((resolve) => child.once('exit', resolve));
  const says = async (pattern: RegExp): Promise<RegExpExecArray> => {
    await expect.poll(() => output).toMatch(pattern);
    return pattern.exec(output)!;
  };
  try {
    const [, file] = await says(/file written {2}(\S+)/);
    await says(/\| {3}server 127\.0\.0\.1:\d+; # web-1\n\s+\| {3}server 127\.0\.0\.1:\d+; # web-2/);
    await says(/service up {8}web\/web-2 at 127\.0\.0\.1:\d+, tags: green/);
    const [, pid] = await says(/kill (\d+)/);
    const [, endpoint] = await says(/store {7}http:\/\/(\S+)/);
    const client = new Client({ endpoints: [endpoint!] });
    const published = async () => {
      const pair = await client.get(publishedKey(hostname(), 'upstreams.toml'));
      return JSON.parse(Buffer.from(pair?.value ?? '{}').toString());
    };
    await expect
      .poll(published)
      .toMatchObject({ state: 'ok', dest: file, output: expect.stringContaining('# web-2') })
      .finally(() => client.close());
    // The configuration that it suggests to change.
    const [, command] = await says(/npx rosterctl (.* config publish .*)/);
    const args = command!.split(' ').map((word) => word.replaceAll('"', ''));
    args.splice(args.indexOf('-m') + 1, 2, 'Try it');
    expect(spawnSync(process.execPath, [rosterctlMain, ...args], { encoding: 'utf8' })).toMatchObject({
      status: 0,
      stdout: expect.stringContaining('for 1 of 2 programs (web-1)'),
    });
    await says(/configuration {5}web-1 now says "ahoy"/);
    expect(output).not.toContain('web-2 now says');
    const [, caller] = await says(/node (\S+greet\.mjs)/);
    for (const id of ['greeter-1', 'greeter-2']) await says(new RegExp(`service up {8}greeter/${id}`));
    const greet = () => spawnSync(process.execPath, [caller!], { encoding: 'utf8' }).stdout;
    await expect.poll(greet).toMatch(/^(?:hello you, this is greeter-[12]\n){6}$/);
    process.kill(Number(pid));
    await says(
      /service failing {3}web\/web-1 at 127\.0\.0\.1:\d+, tags: blue[\s\S]*upstream web \{\n\s+\| {3}server 127\.0\.0\.1:\d+; # web-2\n\s+\| \}/,
    );
    child.kill('SIGINT');
    expect(await gone, output).toBe(0);
    expect(existsSync(dirname(file!))).toBe(false);
  } finally {
    child.kill('SIGKILL');
    await gone;
  }
});

it.each([
  ['its terminal is closed', ['SIGKILL']],
  ['a signal comes twice', ['SIGTERM', 'SIGTERM']],
  ['SIGHUP comes twice', ['SIGHUP', 'SIGHUP']],
] as const)('roster dev removes its files when %s', async (_, signals) => {
  const folder = mkdtempSync(join(tmpdir(), 'roster-dev-test-'));
  const isTerminal = signals[0] === 'SIGKILL';
  // `script` has the other end of the terminal, which is closed with it.
  const command = isTerminal
    ? ['script', '-qec', `exec '${process.execPath}' '${rosterMain}' dev`, '/dev/null']
    : [process.execPath, rosterMain, 'dev'];
  const child = spawn(command[0]!, command.slice(1), {
    stdio: ['pipe', 'pipe', 'inherit'],
    env: { ...process.env, TMPDIR: folder },
  });
  const gone = new Promise((resolve) => child.once('exit', resolve));
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  try {
    await expect.poll(() => output).toContain('Try, in another terminal');
    expect(readdirSync(folder)).toHaveLength(1);
    for (const signal of signals) child.kill(signal);
    await gone;
    await expect.poll(() => readdirSync(folder)).toEqual([]);
  } finally {
    child.kill('SIGKILL');
    await gone;
    rmSync(folder, { recursive: true, force: true });
  }
});
