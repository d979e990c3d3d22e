/** Tests which process receives a reload signal when the command is a typical wrapper script. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { silentLogger } from '../../../lib/log/log.ts';
import { listProcesses, readArguments } from '../../../lib/process/process-table.ts';
import { Program, type ProgramOptions } from '../../../lib/process/program.ts';
import { signalToExitCode } from '../../../lib/process/stop-requests.ts';
import { createTempDirFactory, writeFiles } from '../../ctl/temp-dirs.ts';
import { requirePeers } from '../../support/peers.ts';
import { EventLog } from './event-log.ts';

const createTempDir = createTempDirFactory();
let program: Program | undefined;

afterEach(async () => {
  program?.kill();
  await program?.allExited;
});

/** Starts `script` in a shell. In the script, SERVER runs a pre-forking server and `note WORD` records a word. */
async function start(
  shell: readonly string[],
  script: string,
  options: Partial<ProgramOptions> = {},
  args: readonly string[] = [],
) {
  const directory = await createTempDir();
  const log = new EventLog(directory);
  const notes = join(directory, 'notes');
  const text = `note() { echo "$1" >> ${notes}; }\n${script.replace('SERVER', log.buildServerCommand('prefork').join(' '))}\n`;
  await writeFiles(directory, { script: text });
  const defaults = { stdio: 'ignore', traps: 'interrupt', fallbackScope: 'group', log: silentLogger } as const;
  const command = [...shell, shell.at(-1) === '-c' ? text : join(directory, 'script'), ...args];
  program = new Program(command, { ...defaults, ...options });
  const readNotes = () => (existsSync(notes) ? readFileSync(notes, 'utf8').trim().split('\n') : []);
  return { program, log, readNotes };
}

describe.each([['sh'], ['sh', '-c'], ['bash'], ['bash', '-c'], ['busybox', 'sh'], ['zsh']] as const)(
  'behind %s %s, the server receives the signal and its workers do not',
  (...shell) => {
    it.for([
      ['without a trap', 'SERVER', []],
      ['with a trap that does nothing', 'trap : HUP; SERVER', []],
      ['with a trap', "trap 'note trapped' HUP; SERVER", ['trapped']],
      ['with the signal ignored', "trap '' HUP; SERVER", []],
      ['with only an exit trap', "trap 'note cleanup' EXIT # not HUP\nSERVER", ['cleanup']],
      [
        'with an exit trap and a trap by number',
        "trap 'note cleanup' 0; trap 'note trapped' 1; SERVER",
        ['trapped', 'cleanup'],
      ],
      [
        'with only an exit trap and a message about HUP',
        "trap 'note cleanup' EXIT; : 'HUP reloads'; SERVER",
        ['cleanup'],
      ],
      ['in a pipeline', 'SERVER | { cat; note "cat $?"; }', ['cat 0']],
      ['in nested shells', "sh -c 'SERVER; true'", []],
    ] as const)('%s', async ([, script, notes], context) => {
      if (shell[0] === 'busybox' || shell[0] === 'zsh') requirePeers(context, shell[0]);
      const { program, log, readNotes } = await start(shell, `${script}\nexit 7`);
      await log.waitFor('start');
      expect(program.signal('SIGHUP', 'program')).toBe(true);
      await log.waitFor('SIGHUP');
      process.kill(log.running.at(-1)!, 'SIGTERM');
      expect(await program.ended).toEqual({ kind: 'exited', status: 7 });
      expect([log.events, readNotes()]).toEqual([['start', 'SIGHUP', 'SIGTERM', 'exit'], notes]);
    });
  },
);

it('forwards the signal past a launcher that ignores it', async (context) => {
  const { python3 } = requirePeers(context, 'python3');
  const launcher = 'import signal, subprocess, sys; signal.signal(1, signal.SIG_IGN); subprocess.run(sys.argv[1:])';
  const { program, log } = await start(['sh'], `exec ${python3} -c '${launcher}' SERVER`);
  await log.waitFor('start');
  program.signal('SIGHUP', 'program');
  await log.waitFor('SIGHUP');
});

it.for([
  'flock lock SERVER',
  'timeout 300 SERVER',
  `echo '{"scripts":{"start":"SERVER"}}' > package.json; exec npm start --no-update-notifier`,
])('forwards the signal past the launcher in: %s', async (script) => {
  const { program, log } = await start(['sh'], `cd "$(dirname "$0")"; ${script}`);
  await log.waitFor('start');
  for (const count of [1, 2]) {
    program.signal('SIGHUP', 'program');
    await log.waitFor('SIGHUP', count);
  }
  program.stop('SIGTERM', undefined);
  await program.allExited;
  expect(log.events.filter((event) => event !== 'SIGTERM')).toEqual(['start', 'SIGHUP', 'SIGHUP', 'exit']);
  expect(log.running).toEqual([]);
});

it('signals a process that waits in sigwait() without a handler, but not its shell', async (context) => {
  const { python3 } = requirePeers(context, 'python3');
  const source =
    'import signal; signal.pthread_sigmask(signal.SIG_BLOCK, [1]); print("started", flush=True); signal.sigwait([1])';
  const { program, readNotes } = await start(['sh'], `${python3} -c '${source}' >> "$(dirname "$0")/notes"; exit 7`);
  await expect.poll(readNotes).toEqual(['started']);
  program.signal('SIGHUP', 'program');
  expect(await program.ended).toEqual({ kind: 'exited', status: 7 });
});

it.for([
  ["SERVER & trap 'kill -USR2 $!' HUP; while :; do wait; done", 'SIGUSR2'],
  ['reload() { kill -USR2 $!; }; trap reload 1; SERVER & while :; do wait; done', 'SIGUSR2'],
  ['for name in HUP; do trap "kill -USR2 \\$!" $name; done; SERVER & while :; do wait; done', 'SIGUSR2'],
  ['trap : HUP; SERVER & while :; do wait; kill -USR2 $!; done', 'SIGUSR2'],
  ["trap 'echo USR2 > $0.flag' HUP; SERVER & while :; do wait; kill -$(cat $0.flag) $!; done", 'SIGUSR2'],
  ["trap 'echo reloading >&2' HUP; SERVER & while :; do wait; done", 'SIGHUP'],
  ["trap 'note trapped' HUP; SERVER 2>&1 && true", 'SIGHUP'],
  ['true & trap : HUP; SERVER; true', 'SIGHUP'],
  [`trap 'note trapped' HUP; export OPTIONS="a=1&b=2"; SERVER; true`, 'SIGHUP'],
  [`trap 'echo "reloading (HUP)"' HUP; : "use kill -HUP"; SERVER & while :; do wait; done`, 'SIGHUP'],
  [`trap 'kill -USR2 $!' HUP; : "worker #1"; SERVER & while :; do wait; done`, 'SIGUSR2'],
  [`trap 'kill -USR2 $!' HUP; eval "SERVER &"; while :; do wait; done`, 'SIGUSR2'],
] as const)('when delegating to traps, %s delivers only %s', async ([script, event]) => {
  const { program, log } = await start(['sh'], script, { traps: 'delegate' });
  await log.waitFor('start');
  program.signal('SIGHUP', 'program');
  await log.waitFor(event);
  expect(log.events).toEqual(['start', event]);
});

it('does not take arithmetic or a case terminator for a background job', async () => {
  const script = "trap 'note trapped' HUP; x=$((5 & 1)); (( 5 & 1 )); case a in a) ;& b) ;;& esac; SERVER; true";
  const { program, log } = await start(['bash'], script, { traps: 'delegate' });
  await log.waitFor('start');
  program.signal('SIGHUP', 'program');
  await log.waitFor('SIGHUP');
});

it.for([
  [['sh'], ['-c', 'app.conf']],
  [
    ['bash', '-o', 'pipefail', '-c'],
    ['name', 'a=1&b=2'],
  ],
] as const)('does not take the arguments of %j for its script', async ([shell, args]) => {
  const { program, log } = await start(shell, "trap 'note trapped' HUP; SERVER; true", { traps: 'delegate' }, args);
  await log.waitFor('start');
  program.signal('SIGHUP', 'program');
  await log.waitFor('SIGHUP');
});

it.for([
  ['program', ['sh', 'node']],
  ['process', ['sh']],
  ['group', ['sh', 'node', 'sleep', 'sleep']],
] as const)('logs the recipients with scope "%s"', async ([scope, names]) => {
  const info = vi.fn();
  const { program, log } = await start(['sh'], 'trap : HUP; SERVER; true', { log: { ...silentLogger, info } });
  await log.waitFor('start');
  const isSleep = (pid: number): boolean => readArguments(pid)[0] === 'sleep';
  await expect.poll(() => log.running.filter(isSleep).length).toBe(2);
  const pids = [program.pid!, ...log.running.filter((pid) => !isSleep(pid)), ...log.running.filter(isSleep)];
  program.signal('SIGHUP', scope);
  const recipients = names.map((name, i) => `${name}[${pids[i]}]`);
  expect(info.mock.calls).toEqual([
    [{ signal: 'SIGHUP', scope, recipients: expect.arrayContaining(recipients) }, 'sending a signal'],
  ]);
  expect(info.mock.calls[0]![0].recipients).toHaveLength(names.length);
});

it('logs job control signals at debug level, even without a terminal', async () => {
  const [info, debug] = [vi.fn(), vi.fn()];
  const { program } = await start(['sh'], 'exec sleep 300', { log: { ...silentLogger, info, debug } });
  program.signal('SIGCONT', 'group');
  expect(info).not.toHaveBeenCalled();
  expect(debug).toHaveBeenCalledWith(expect.objectContaining({ signal: 'SIGCONT' }), 'sending a signal');
});

it('lets the trap handle a job in a nested process group', async () => {
  const { program, log } = await start(['bash'], "set -m; SERVER & trap 'kill -USR2 $!' HUP; while :; do wait; done");
  await log.waitFor('start');
  program.signal('SIGHUP', 'program');
  await log.waitFor('SIGUSR2');
  expect(log.events).toEqual(['start', 'SIGUSR2']);
});

it('terminates the whole command if nothing handles the signal', async () => {
  const { program, readNotes } = await start(['sh'], 'note started; while :; do sleep 300; done');
  await expect.poll(readNotes).toEqual(['started']);
  expect(program.signal('SIGHUP', 'program')).toBe(false);
  expect(await program.ended).toEqual({ kind: 'killed', signal: 'SIGHUP' });
});

it('interrupts the foreground command so that a trap can run', async () => {
  const { program, readNotes } = await start(['sh'], "trap 'note trapped' HUP; sleep 300");
  await expect
    .poll(() =>
      listProcesses()
        .filter(({ parent }) => parent === program.pid)
        .map(({ pid }) => readArguments(pid)[0]),
    )
    .toEqual(['sleep']);
  program.signal('SIGHUP', 'program');
  await expect.poll(readNotes).toEqual(['trapped']);
});

it('can delegate to a trap that translates the signal for a child without a handler', async () => {
  const script = `trap 'kill -USR1 $!; wait $!; exit $?' HUP; { note started; exec sleep 300; } & wait`;
  const { program, readNotes } = await start(['sh'], script, { traps: 'delegate' });
  await expect.poll(readNotes).toEqual(['started']);
  program.signal('SIGHUP', 'program');
  expect(await program.ended).toEqual({ kind: 'exited', status: signalToExitCode('SIGUSR1') });
});

it('also signals the workers with scope "group"', async () => {
  const { program, log } = await start(['sh'], 'exec SERVER');
  await log.waitFor('start');
  program.signal('SIGHUP', 'group');
  await log.waitFor('child died of SIGHUP', 2);
});

it('signals only the shell with scope "process"', async () => {
  const { program, log } = await start(['sh'], "SERVER & trap 'kill -USR2 $!' HUP; while :; do wait; done");
  await log.waitFor('start');
  program.signal('SIGHUP', 'process');
  await log.waitFor('SIGUSR2');
  expect(log.events).toEqual(['start', 'SIGUSR2']);
});
