/** Runs real processes under `roster exec` and `roster registrator exec --config`. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { addSecretKey, readSecretKeys } from '../../client/secrets/key-file.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { createTempDirFactory } from '../ctl/temp-dirs.ts';
import { requirePeers } from '../support/peers.ts';
import { type RunningRoster, rosterMain, startRoster } from '../support/roster.ts';
import { TestProcess } from './discovery/harness.ts';

const PREFIX = '/config/web/';
const SECRET = 'correct-horse';
const ALL_PARALLEL = ['--max-parallel', '100%'];
const SHELL_SCRIPT = 'echo $POOL $DB_PASSWORD; test $POOL -le 40 || exit 3; exec sleep 600';
const PYTHON_SCRIPT = `import os, sys, time
print(os.environ['POOL'], os.environ['DB_PASSWORD'], flush=True)
if int(os.environ['POOL']) > 40: sys.exit(3)
time.sleep(600)`;

const createTempDir = createTempDirFactory();
const wrappers: Wrapper[] = [];
let store: RunningRoster;

class Wrapper extends TestProcess {
  #output = '';

  constructor(flags: readonly string[], command: readonly string[]) {
    super(process.execPath, [
      rosterMain,
      ...flags,
      '--endpoints',
      store.endpoint,
      '--config',
      PREFIX,
      '--',
      ...command,
    ]);
    this.child.stdout!.on('data', (chunk: Buffer) => {
      this.#output += chunk.toString();
    });
    wrappers.push(this);
  }

  async expectOutput(...lines: string[]): Promise<void> {
    await poll(() => this.#output.trim().split('\n')).toEqual(lines);
  }
}

const poll = <T>(read: () => T) => expect.poll(read, { timeout: 30_000 });
const ctl = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
const publish = (...args: string[]) => ctl('config', 'publish', PREFIX, '-m', 'Test', ...args);
async function readRunningReleases(): Promise<number[]> {
  const { programs } = JSON.parse((await ctl('config', 'status', PREFIX, '-w', 'json')).stdout);
  return programs.map(({ runs }: { runs: number }) => runs);
}

beforeEach(async () => {
  store = await startRoster();
});
afterEach(async () => {
  await Promise.all(wrappers.splice(0).map((wrapper) => wrapper.kill('SIGTERM')));
  await store.stop();
});

it('runs Python and shell commands through a crashing canary, a healthy canary, and startup with the store down', async (context) => {
  const { python3 } = requirePeers(context, 'python3');
  const directory = await createTempDir();
  const keyFile = join(directory, 'team.key');
  await addSecretKey(keyFile, 'k1');
  await publish('pool=10', `db/password=${(await readSecretKeys(keyFile)).encrypt(SECRET)}`);
  const startAll = () =>
    Object.entries({ python: [python3, '-c', PYTHON_SCRIPT], shell: ['sh', '-c', SHELL_SCRIPT] }).map(
      ([name, command]) => {
        const flags = ['--instance', name, '--label', 'zone=a', '--snapshot', join(directory, name)];
        return {
          name,
          wrapper: new Wrapper(['exec', ...ALL_PARALLEL, '--secret-key-file', keyFile, ...flags], command),
        };
      },
    );
  const startupLines = (...pools: number[]) => pools.map((pool) => `${pool} ${SECRET}`);
  const programs = startAll();
  await poll(readRunningReleases).toEqual([1, 1]);

  for (const { name, wrapper } of programs) {
    await wrapper.expectOutput(...startupLines(10));
    expect(await publish('pool=50', '--force', '--canary', `instance=${name}`, '--promote-after', '1m')).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(`${name} rejected release .: the command exited with status 3`),
    });
    await wrapper.expectOutput(...startupLines(10, 50, 10));
  }

  // Neither the promotion nor the new ciphertext changes the environment.
  await publish('pool=20', '--canary', 'zone=a');
  await poll(readRunningReleases).toEqual([4, 4]);
  await ctl('config', 'promote', PREFIX);
  await addSecretKey(keyFile, 'k2');
  await ctl('config', 'reencrypt', PREFIX, '--secret-key-file', keyFile);
  await poll(readRunningReleases).toEqual([5, 5]);
  for (const { name, wrapper } of programs) {
    await wrapper.kill('SIGTERM');
    await wrapper.expectOutput(...startupLines(10, 50, 10, 20));
    expect(await wrapper.exited).toBe(143);
    expect(wrapper.stderr + (await readFile(join(directory, name), 'utf8'))).not.toContain(SECRET);
  }
  expect(await readRunningReleases()).toEqual([]);

  await store.kill();
  const restarted = startAll();
  for (const { wrapper } of restarted) await wrapper.expectOutput(...startupLines(20));
  await store.start();
  await publish('pool=60');
  for (const { wrapper } of restarted) expect(await wrapper.exited).toBe(3);
});

it('promotes and aborts PREFIX@N only if N is the canary', async () => {
  await publish('pool=10');
  await new Wrapper(['exec'], ['sh', '-c', SHELL_SCRIPT]).expectOutput('10');
  await poll(readRunningReleases).toEqual([1]);
  for (const [command, release] of [
    ['abort', 2],
    ['promote', 3],
  ] as const) {
    await publish(`pool=${release}`, '--canary', '1');
    const stderr = expect.stringContaining(`is release ${release}, not ${release - 1}`);
    expect(await ctl('config', command, `${PREFIX}@${release - 1}`)).toMatchObject({ code: 1, stderr });
    expect(await ctl('config', command, `${PREFIX}@${release}`)).toMatchObject({ code: 0 });
    expect(await ctl('config', command, `${PREFIX}@${release}`)).toMatchObject({ code: 1 });
  }
  expect((await ctl('get', `${PREFIX}pool`, '--print-value-only')).stdout).toBe('3\n');
});

it('reverts to the stable release if a canary crashes during an outage', async () => {
  await publish('pool=10');
  const wrapper = new Wrapper(['exec'], ['sh', '-c', SHELL_SCRIPT]);
  await poll(readRunningReleases).toEqual([1]);
  await wrapper.expectOutput('10');
  await publish('pool=20', '--canary', '1');
  await wrapper.expectOutput('10', '20');
  await store.kill();
  wrapper.child.kill('SIGUSR2');
  await wrapper.expectOutput('10', '20', '10');
});

it('rejects a canary that makes a server exit cleanly, and preserves variable name case with --keep-case', async () => {
  await publish('pool=10');
  const wrapper = new Wrapper(['exec', '--keep-case'], ['sh', '-c', 'echo $pool; [ $pool = 20 ] || exec sleep 600']);
  await poll(readRunningReleases).toEqual([1]);
  await wrapper.expectOutput('10');
  await publish('pool=20', '--canary', '1');
  await wrapper.expectOutput('10', '20', '10');
});

it('reverts the command and its snapshot to the release if drifted keys prevent startup', async () => {
  await publish('pool=10');
  await ctl('put', `${PREFIX}pool`, '50');
  const snapshot = join(await createTempDir(), 'snapshot');
  const wrapper = new Wrapper(['exec', '--snapshot', snapshot], ['sh', '-c', SHELL_SCRIPT]);
  await wrapper.expectOutput('50', '10');
  await poll(() => readFile(snapshot, 'utf8')).toMatch(/"pool": ?"10"/);
  await poll(async () => (await ctl('config', 'status', PREFIX)).stdout).toContain('exited with status 3');
  await ctl('put', `${PREFIX}pool`, '20');
  await wrapper.expectOutput('50', '10', '20');
});

it('neither starts nor restarts with an invalid configuration', async () => {
  expect(await new Wrapper(['exec'], ['true']).exited).toBe(125);
  expect(await new Wrapper(['exec', '--allow-empty'], ['/no/such/program']).exited).toBe(127);
  await publish('pool=10');
  const wrapper = new Wrapper(['exec', '--kill-after', '50ms'], ['sh', '-c', `trap '' TERM; ${SHELL_SCRIPT}`]);
  await wrapper.expectOutput('10');
  await publish('pool=20', 'token=sealed(k1.abc)');
  await wrapper.waitForLog('TOKEN is encrypted');
  await publish('pool=30', 'token=plain');
  await wrapper.expectOutput('10', '30');
});

it('does not report a signaled release as running until the command restarts', async () => {
  await publish('pool=10');
  const script = `trap 'echo HUP $POOL' HUP; trap 'exit 0' USR2; echo $POOL; while [ $((i += 1)) -lt 600 ]; do sleep 1; done`;
  const wrapper = new Wrapper(['exec', '--on-change', 'HUP'], ['sh', '-c', script]);
  await wrapper.expectOutput('10');
  await poll(readRunningReleases).toEqual([1]);
  await publish('pool=20');
  await wrapper.expectOutput('10', 'HUP 10');
  expect(await readRunningReleases()).toEqual([1]);
  wrapper.child.kill('SIGUSR2');
  await wrapper.expectOutput('10', 'HUP 10', '20');
  await poll(readRunningReleases).toEqual([2]);
});

it.each(['exec', 'registrator exec --name web --port 0 --ip 127.0.0.1 --drain 0'])(
  "%s runs --check-cmd with the command's environment, and publishes neither its text nor its output",
  async (flags) => {
    await publish('mode=good');
    const server = `require('net').createServer((socket) => socket.end())
      .listen(process.env.PORT ?? 0, '127.0.0.1', () => console.log(process.env.MODE));`;
    const check = ['--check-cmd', 'echo hunter2; test "$MODE" = good', '--check-interval', '100ms'];
    const pacing = ['--min-healthy', '100ms', '--healthy-deadline', '3s'];
    const wrapper = new Wrapper([...flags.split(' '), ...check, ...pacing], [process.execPath, '-e', server]);
    await poll(readRunningReleases).toEqual([1]);
    expect(await publish('mode=bad', '--wait')).toMatchObject({ code: 1 });
    await wrapper.expectOutput('good', 'bad', 'good');
    const { stdout } = await ctl('get', '/', '--prefix');
    expect(stdout).toContain('--check-cmd');
    expect(stdout).not.toContain('hunter2');
  },
);

it.each([
  ['immediately', ALL_PARALLEL],
  ['during a rollout', ['--min-healthy', '100ms', '--healthy-deadline', '5s']],
])('drains a registered command when restarting %s, and health-checks the new process', async (_name, pacing) => {
  await publish('status=200', 'port=1');
  const server = `const { STATUS, PORT } = process.env;
    process.once('SIGTERM', () => console.log('stopping'));
    require('http').createServer((_, response) => response.writeHead(+STATUS).end())
      .listen(PORT, '127.0.0.1', () => console.log(STATUS));
    if (STATUS !== '200') process.on('SIGTERM', () => process.exit());`;
  const flags = 'registrator exec --name web --port 0 --ip 127.0.0.1 --check-http / --kill-after 20s'.split(' ');
  const wrapper = new Wrapper([...flags, ...pacing], [process.execPath, '-e', server]);
  const readAddresses = async () => (await ctl('get', '/services/web/', '--prefix')).stdout;
  await poll(readAddresses).toContain('127.0.0.1:');
  await publish('status=204');
  await wrapper.expectOutput('200', 'stopping');
  expect(await readAddresses()).toBe('');
  wrapper.child.kill('SIGUSR2');
  await poll(readAddresses).toContain('127.0.0.1:');
  await poll(readRunningReleases).toEqual([2]);
  expect(await publish('status=500', '--canary', '1', '--promote-after', '2s')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('health'),
  });
  await wrapper.expectOutput('200', 'stopping', '204', 'stopping', '500', 'stopping', '204');
});
