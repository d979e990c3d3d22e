import { execFile, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { formatPublishedKey } from '../../model/renderer-report.ts';
import { openTab, startChromium, type Tab } from '../console/chromium.ts';
import { findPeer } from '../support/peers.ts';
import { rosterMain } from '../support/roster.ts';
import { TIER } from '../support/tier.ts';

const chromium = findPeer('chromium');
const READY_PATTERN = /Open the console at (\S+)/;

/** Starts the demo, as `npm start` does. */
function startDemo() {
  const child = spawn(process.execPath, [rosterMain, 'dev'], { stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  const exited = new Promise<number | null>((resolve) => child.once('exit', resolve));
  const waitForOutput = async (pattern: RegExp): Promise<RegExpExecArray> => {
    await expect.poll(() => output).toMatch(pattern);
    return pattern.exec(output)!;
  };
  const kill = async () => {
    child.kill('SIGKILL');
    await exited;
  };
  return { child, gone: exited, says: waitForOutput, kill, output: () => output };
}

// The tests share one demo, and run in order. A rollout waits for newly started instances, so the bad release comes last.
describe('roster dev', () => {
  let demo: ReturnType<typeof startDemo>;
  let url: string;
  beforeAll(() => {
    demo = startDemo();
  });
  beforeEach(async () => {
    url = (await demo.says(READY_PATTERN))[1]!;
  });
  afterAll(() => demo.kill());

  const listPrinted = (): string[] =>
    [...demo.output().matchAll(/^ {5}((?=\S)(?:.*\\\n)*.*)$/gm)].map(([, command]) => command!);
  /** The first printed command defines the alias. */
  const listCommands = (): string[] => listPrinted().slice(1);
  const isBadReleaseStep = (command: string): boolean => command.includes('/config/orders/');
  const isBadDeployStep = (command: string): boolean => command.includes('service canary');
  const findDirectory = async (): Promise<string> => dirname((await demo.says(/file rendered +(\S+)/))[1]!);

  function runCommand(command: string, status = 0): { stdout: string; stderr: string } {
    const script = `${listPrinted()[0]}\n${command}`;
    const result = spawnSync('sh', ['-c', script], { encoding: 'utf8', cwd: tmpdir(), timeout: 90_000 });
    expect(result.status, `${command}: ${result.stdout}${result.stderr}`).toBe(status);
    return result;
  }

  async function openConsole(): Promise<Tab> {
    const browser = await startChromium(chromium!);
    onTestFinished(() => browser.close());
    return openTab(browser, url);
  }

  it.skipIf(chromium === undefined)('shows a healthy fleet in the console without prompting for a name', async () => {
    const { page, errors } = await openConsole();
    await page.getByRole('heading', { name: 'All services healthy' }).waitFor();
    for (const name of ['Services 24', 'Rendered files 4']) await page.getByRole('heading', { name }).waitFor();
    await page.getByRole('list', { name: 'Legend' }).waitFor();
    expect(await page.getByLabel('Display name').count()).toBe(0);
    const authors = async () => new Set(await page.locator('.people .what b').allTextContents());
    await expect.poll(authors).toEqual(new Set(['alice', 'bob']));

    // The agents apply overrides, and their writes are not listed as user activity.
    await page.getByRole('link', { name: 'cart', exact: true }).click();
    const row = page.getByRole('row', { name: 'app-2' });
    await row.getByRole('button', { name: 'Drain…' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Drain', exact: true }).click();
    await row.getByText('Drained').waitFor();
    await page.getByRole('link', { name: 'Overview' }).click();
    await expect.poll(authors).toEqual(new Set(['guest', 'alice', 'bob']));
    expect(errors).toEqual([]);
  });

  it('suggests commands that work in the order given', async () => {
    const { says, output } = demo;
    const [, file] = await says(/file rendered +(\S+)/);
    await says(/\| {3}server 127\.0\.0\.1:\d+ .*; # web-1\n.* backup;\n\s+\| {3}server 127\.0\.0\.1:\d+ .*; # web-2/);
    await says(/instance healthy +web\/web-2 at 127\.0\.0\.1:\d+, tags: green/);
    const client = new Client({ endpoints: [new URL(url).host] });
    const readPublished = async () => {
      const pair = await client.get(formatPublishedKey('lb-1', 'upstreams.toml'));
      return JSON.parse(Buffer.from(pair?.value ?? '{}').toString());
    };
    await expect
      .poll(readPublished)
      .toMatchObject({ state: 'ok', dest: file, output: expect.stringContaining('# web-2') })
      .finally(() => client.close());

    const commands = listCommands().filter((command) => !isBadReleaseStep(command) && !isBadDeployStep(command));
    const runNext = (): string => runCommand(commands.shift()!).stdout;
    expect(runNext()).toMatch(/web-1 .* 127\.0\.0\.1:\d+ .* healthy.*\nweb-2 /);
    expect(runNext()).toMatch(/^shop\.localhost +web +2\/2 .*\nshop\.localhost\/api\S* +gateway +3\/3 /m);
    // Start the canary.
    expect(runNext()).toMatch(/1 of 2 \w+ \(web-1\)/);
    await says(/config applied +web-1: greeting="ahoy"/);
    expect(runNext()).toMatch(/^ahoy from web-1 .*\nhello from web-2 /);
    expect(output()).not.toContain('web-2: greeting');
    // Promote the canary.
    runNext();
    await says(/config applied +web-2: greeting="ahoy"/);
    expect(runNext()).toMatch(/^ahoy from web-1 .*\nahoy from web-2 /);
    // Drain web-2.
    expect(runNext()).toContain('upstreams.conf');
    expect(readFileSync(file!, 'utf8')).not.toContain('web-2');
    runNext();
    await expect.poll(() => readFileSync(file!, 'utf8')).toContain('web-2');
    // Stop web-1. On a stalled host, it may have been unhealthy before.
    const start = output().length;
    runNext();
    await expect
      .poll(() => output().slice(start))
      .toMatch(
        /instance unhealthy +web\/web-1 at 127\.0\.0\.1:\d+, tags: blue[\s\S]*upstream web \{\n\s+\| {3}server 127\.0\.0\.1:\d+ .*; # web-2\n.* backup;\n\s+\| \}/,
      );
    expect(runNext()).toMatch(/upstream web \{\n {2}server 127\.0\.0\.1:\d+ .*; # web-2\n.* backup;\n\}/);
    expect(JSON.parse(runNext())).toMatchObject([{ Service: { ID: 'web-2' } }]);
    expect(runNext()).toMatch(/^(?:hello world, this is greeter-[12]\n){6}$/);
    expect(commands).toEqual([]);
  });

  it.skipIf(TIER === 'quick')('halts a release that fails real requests, and rolls it back', async () => {
    const [publish, rollBack] = listCommands().filter(isBadReleaseStep);
    const figures = /failed \d+% of its requests \(\d+ of \d+, mostly 5xx responses; the other instances failed 0%\)/;
    const { stderr } = runCommand(publish!, 1);
    expect(stderr).toMatch(/halted after 0 of 3 instances: orders-\d .* returned to its previous values/);
    expect(stderr).toMatch(figures);
    await demo.says(/orders-\d: this instance failed \d+%/);
    if (chromium !== undefined) {
      const { page, errors } = await openConsole();
      await page.getByText(figures).first().waitFor();
      expect(errors).toEqual([]);
    }

    expect(runCommand(rollBack!).stdout).toContain('rollback to release 1');
    await expect.poll(() => runCommand('rosterctl failing || true').stdout).not.toContain('orders');
    const counts = readFileSync(join(await findDirectory(), 'lb-1/roster-counts'), 'utf8');
    const failedEndpoints = [...counts.matchAll(/\|500\|[\d.]+\|([^|]+)\|500\|/g)].map(([, endpoint]) => endpoint);
    expect(new Set(failedEndpoints).size).toBe(1);
  });

  it.skipIf(TIER === 'quick')('rejects a broken build, and shows its analysis in the console', async () => {
    // An instance that is still returning from the halted release would count as a canary.
    runCommand('rosterctl service wait orders --healthy 3 --rendered');
    const tab = chromium === undefined ? undefined : await openConsole();
    await tab?.page.goto(`${url}#/services/orders`);
    const shown = tab?.page.getByText(/Canary analysis, step 1 of 2: the new instances have failed [1-9]/).waitFor();
    const script = `${listPrinted()[0]}\n${listCommands().find(isBadDeployStep)}`;
    await expect(promisify(execFile)('sh', ['-c', script])).rejects.toThrow(
      /rejected "orders": the new instances failed 100% .*\nhint: drained orders-v2/,
    );
    await shown;
    await tab?.page.getByText('Rejected the new instances of orders').waitFor();
    expect(tab?.errors ?? []).toEqual([]);
  });

  it('stops its services and removes its files on Ctrl-C', async () => {
    const [, endpoint] = await demo.says(/orders\/orders-1 at (\S+)/);
    const directory = await findDirectory();
    demo.child.kill('SIGINT');
    expect(await demo.gone, demo.output()).toBe(0);
    expect(existsSync(directory)).toBe(false);
    await expect(fetch(`http://${endpoint}/health`)).rejects.toThrow();
  });
});

it.each([
  ['its terminal is closed', ['SIGKILL']],
  ['it receives a signal twice', ['SIGTERM', 'SIGTERM']],
  ['it receives SIGHUP twice', ['SIGHUP', 'SIGHUP']],
] as const)('roster dev removes its files when %s', async (_, signals) => {
  const directory = mkdtempSync(join(tmpdir(), 'roster-dev-test-'));
  const isTerminal = signals[0] === 'SIGKILL';
  // `script` holds the master side of the terminal, so killing it closes the terminal.
  const command = isTerminal
    ? ['script', '-qec', `exec '${process.execPath}' '${rosterMain}' dev`, '/dev/null']
    : [process.execPath, rosterMain, 'dev'];
  const child = spawn(command[0]!, command.slice(1), {
    stdio: ['pipe', 'pipe', 'inherit'],
    env: { ...process.env, TMPDIR: directory },
  });
  const exited = new Promise((resolve) => child.once('exit', resolve));
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  try {
    await expect.poll(() => output).toContain('Try these steps in another terminal');
    expect(readdirSync(directory)).toHaveLength(1);
    for (const signal of signals) child.kill(signal);
    await exited;
    await expect.poll(() => readdirSync(directory)).toEqual([]);
  } finally {
    child.kill('SIGKILL');
    await exited;
    rmSync(directory, { recursive: true, force: true });
  }
});

it('a demo service that cannot start exits, so that roster dev does not wait for it', async () => {
  const child = spawn(process.execPath, [rosterMain, 'demo-service'], {
    env: { ...process.env, DEMO_STORE: 'ftp://127.0.0.1:1' },
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  await expect.poll(() => child.exitCode).toBeGreaterThan(0);
});
