/** Tests what a wrapped command inherits from `roster exec`: the terminal, file descriptors and signals. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, type TestContext } from 'vitest';
import { Client } from '../../client/index.ts';
import { sendSignal } from '../../lib/process/process-group.ts';
import { listProcesses, readArguments, readProcess } from '../../lib/process/process-table.ts';
import { createTempDirFactory, writeFiles } from '../ctl/temp-dirs.ts';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { EventLog } from '../lib/process/event-log.ts';
import { startWrapper } from '../lib/process/supervisors.ts';
import { readContents } from '../registrator/store.ts';
import { eventually } from '../registrator/wait.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { requirePeers } from '../support/peers.ts';
import { rosterMain } from '../support/roster.ts';

const createTempDir = createTempDirFactory();
let store: EmbeddedStore;
let client: Client;

beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint] });
  await client.put('/fixed/n', '0');
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

/** Opens an interactive shell in a pseudoterminal, where `wrap COMMAND...` runs the wrapper. */
async function openTerminal(context: TestContext, flags = 'exec') {
  const { python3 } = requirePeers(context, 'python3');
  const directory = await createTempDir();
  const prefix = `/${basename(directory)}/`;
  const setValue = (value: number) => client.put(`${prefix}n`, String(value));
  await setValue(0);
  const wrapper = `${process.execPath} ${rosterMain} ${flags} --endpoints ${store.endpoint} --config ${prefix} --`;
  await writeFiles(directory, { rc: `PS1='[$?] '; unset HISTFILE; alias wrap='${wrapper}'` });
  const args = ['-c', 'import pty, sys; pty.spawn(sys.argv[1:])', 'bash', '--rcfile', `${directory}/rc`, '-i'];
  const terminal = spawn(python3, args, { cwd: directory, env: { ...process.env, TERM: 'dumb' } });
  let screen = '';
  terminal.stdout.setEncoding('utf8').on('data', (text: string) => {
    screen += text;
  });
  const log = new EventLog(directory);
  const findWrapper = () => listProcesses().find(({ pid }) => readArguments(pid).includes(prefix));
  context.onTestFinished(async () => {
    const group = findWrapper()?.group;
    if (group !== undefined) sendSignal(-group, 'SIGKILL');
    log.killAll();
    terminal.kill('SIGKILL');
    await once(terminal, 'exit');
  });
  const waitForText = async (text: string) => {
    await expect.poll(() => screen).toContain(text);
    screen = screen.slice(screen.indexOf(text) + text.length);
  };
  await waitForText('[0] ');
  return {
    folder: directory,
    log,
    change: setValue,
    shows: waitForText,
    findWrapper,
    type: (keys: string) => void terminal.stdin.write(keys),
  };
}

describe('in a terminal', () => {
  it('the command opens /dev/tty and handles every Ctrl-C itself', async (context) => {
    const { folder, log, type, shows } = await openTerminal(context);
    const script = `read secret < /dev/tty; echo "got $secret"; exec ${log.buildServerCommand('stubborn').join(' ')}`;
    await writeFiles(folder, { script: `echo "Password"; ${script}` });
    type('wrap sh script\n');
    await shows('Password');
    type('swordfish\n');
    await shows('got swordfish');
    await log.waitFor('start');
    for (const count of [1, 2, 3]) {
      type('\x03');
      await log.waitFor('SIGINT', count);
    }
    process.kill(log.running[0]!, 'SIGUSR2');
    await log.waitFor('SIGUSR2');
    process.kill(log.running[0]!, 'SIGKILL');
    await shows('[137] ');
    expect(log.events).toEqual(['start', 'SIGINT', 'SIGINT', 'SIGINT', 'SIGUSR2']);
  });

  it('a change does not restart a command that is shutting down after Ctrl-C', async (context) => {
    const { log, change, type, shows } = await openTerminal(context);
    type(`wrap ${log.buildServerCommand('stubborn').join(' ')}\n`);
    await log.waitFor('start');
    type('\x03');
    await log.waitFor('SIGINT');
    await change(1);
    await shows('delaying the restart');
    log.killAll();
    await shows('[137] ');
    expect(log.events).toEqual(['start', 'SIGINT']);
  });

  it('Ctrl-C reaches a command that has left the foreground group', async (context) => {
    const { log, type, shows } = await openTerminal(context);
    type(`wrap timeout 300 ${log.buildServerCommand().join(' ')}\n`);
    await log.waitFor('start');
    type('\x03');
    await log.waitFor('exit');
    await shows('[0] ');
    expect(log.events[1]).toBe('SIGINT');
  });

  it('signals sent only to the wrapper are still forwarded', async (context) => {
    const { log, type, shows, findWrapper } = await openTerminal(context);
    type(`wrap ${log.buildServerCommand('prefork').join(' ')}\n`);
    await log.waitFor('start');
    for (const name of ['SIGHUP', 'SIGTSTP', 'SIGINT']) {
      process.kill(findWrapper()!.pid, name);
      await log.waitFor(name);
    }
    await shows('[0] ');
    expect(log.events.slice(0, 3)).toEqual(['start', 'SIGHUP', 'SIGTSTP']);
    expect(log.running).toEqual([]);
  });

  it("a restart stops all of the command's processes but not the rest of the pipeline", async (context) => {
    const { folder, log, change, type, shows } = await openTerminal(context);
    const orphan = `(sleep 600 & echo "$! fork" >> orphans)`;
    await writeFiles(folder, {
      script: `echo "value $N"; ${orphan}; ${log.buildServerCommand('prefork').join(' ')}; exit $?`,
    });
    type('wrap sh script | cat\n');
    await log.waitFor('start');
    const [firstOrphan] = readFileSync(`${folder}/orphans`, 'utf8').split(' ');
    await change(1);
    await shows('value 1');
    await log.waitFor('start', 2);
    expect(log.events).toEqual(['start', 'SIGTERM', 'exit', 'start']);
    expect(readProcess(Number(firstOrphan))?.isZombie ?? true).toBe(true);
  });

  it('a script that runs `kill 0` on shutdown is still restarted', async (context) => {
    const { folder, change, type, shows } = await openTerminal(context);
    await writeFiles(folder, { script: `trap 'trap - TERM; kill 0' TERM; echo "value $N"; sleep 600 & wait` });
    type('wrap sh script\n');
    await shows('value 0');
    await change(1);
    await shows('value 1');
  });

  it.for(['exec', 'registrator exec --port 1'])('Ctrl-Z suspends %s along with its command', async (flags, context) => {
    const { folder, type, shows, findWrapper } = await openTerminal(context, flags);
    await writeFiles(folder, { script: 'echo "running"; exec sleep 600' });
    type('wrap sh script\n');
    await shows('running');
    const wrapper = findWrapper()!.pid;
    const findCommand = () =>
      listProcesses().find(({ pid, parent }) => parent === wrapper && readArguments(pid)[0] === 'sleep');
    await eventually('the command', () => findCommand() !== undefined);
    const command = findCommand()!.pid;
    const areStopped = () => [command, wrapper].map((pid) => readProcess(pid)?.isStopped);
    // Send Ctrl-Z right after `fg`, so that it arrives while the wrapper is still handling SIGCONT.
    for (let round = 0; round < 20; round++) {
      type('\x1a');
      await shows('Stopped');
      await expect.poll(areStopped).toEqual([true, true]);
      type('fg\n');
      await expect.poll(areStopped, { interval: 1 + round }).toEqual([false, false]);
    }
    type('\x1a');
    await shows('Stopped');
    process.kill(wrapper, 'SIGCONT');
    await expect.poll(areStopped).toEqual([false, false]);
    type('fg\n');
    await expect.poll(() => readProcess(wrapper)?.foregroundGroup).toBe(wrapper);
    type('\x03');
    await shows('[130] ');
  });

  it('registrator exec drains before the command receives Ctrl-C', async (context) => {
    const flags = 'registrator exec --name drained --port 0 --ip 127.0.0.1 --drain 1h';
    const { folder, log, type, shows } = await openTerminal(context, flags);
    await writeFiles(folder, { 'listen.cjs': "require('net').createServer().listen(process.env.PORT, '127.0.0.1')" });
    const [node, ...args] = log.buildServerCommand();
    type(`wrap ${node} -r ./listen.cjs ${args.join(' ')}\n`);
    const isListed = async () => Object.keys((await readContents(client, '/services/drained/')).pairs).length > 0;
    await eventually('registered', isListed);
    await log.waitFor('start');
    type('\x03');
    await shows('draining the service');
    expect([await isListed(), log.events]).toEqual([false, ['start']]);
  });
});

it('forwards SIGTSTP and other signals without a terminal', async (context) => {
  const directory = await createTempDir();
  const log = new EventLog(directory);
  const { actor } = await startWrapper(
    { client, endpoint: store.endpoint, folder: directory },
    ['exec'],
    log.buildServerCommand(),
  );
  context.onTestFinished(() => actor.kill('SIGTERM'));
  await log.waitFor('start');
  for (const name of ['SIGTSTP', 'SIGABRT', 'SIGUSR2'] as const) {
    actor.child.kill(name);
    await log.waitFor(name);
  }
  expect(log.events).toEqual(['start', 'SIGTSTP', 'SIGABRT', 'SIGUSR2']);
});

it.for(['exec', 'registrator exec --port 1'])(
  '%s passes through only the inherited file descriptors',
  async (flags) => {
    const wrapper = `${process.execPath} ${rosterMain} ${flags} --endpoints ${store.endpoint} --config /fixed/ --`;
    const command = `sh -c 'ls /proc/$$/fd >&7; test $LISTEN_PID = $$ && cat <&3 >&7'`;
    const run = async (prefix: string) => {
      const redirections = '3<&0 7>&2 < /dev/null 2> /dev/null';
      const child = new TestProcess('sh', [
        '-c',
        `echo piped | sh -c 'LISTEN_PID=$$ exec "$@"' sh ${prefix} ${command} ${redirections}`,
      ]);
      expect(await child.exited).toBe(0);
      await child.waitForLog('piped');
      return child.stderr;
    };
    expect(await run(wrapper)).toBe(await run(''));
  },
);
