/** Tests every caller of the process runner against the same set of programs. */
import { afterAll, beforeAll, describe, it, type TestContext } from 'vitest';
import { Client } from '../../../client/index.ts';
import { commandProbe } from '../../../health-checks/probes.ts';
import { type Command, OUTPUT_BYTES_MAX } from '../../../lib/process/command.ts';
import { readProcess } from '../../../lib/process/process-table.ts';
import { temporaryFolders } from '../../ctl/folders.ts';
import type { Actor } from '../../e2e/discovery/stage.ts';
import { eventually } from '../../registrator/wait.ts';
import { type RunningRoster, startRoster } from '../../support/roster.ts';
import { EventLog } from './event-log.ts';
import { type Site, startRenderer, startWrapper } from './supervisors.ts';

const PROGRAMS: Record<string, (log: EventLog) => Command> = {
  'a shell wrapper with exec': (log) => `exec ${log.server().join(' ')}`,
  'a shell wrapper without exec': (log) => `${log.server().join(' ')}; exit $?`,
  'a job in a nested process group': (log) => ['bash', '-c', `set -m; ${log.server().join(' ')} & wait`],
  'a pre-forking server': (log) => log.server('prefork'),
  'a program that ignores SIGTERM': (log) => log.server('stubborn'),
  'a program that leaves a child behind': (log) => log.server('leaky'),
  'a program that floods its output': (log) => log.server('flood'),
};

const newFolder = temporaryFolders();
let store: RunningRoster;
let client: Client;

beforeAll(async () => {
  store = await startRoster();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

async function prepare({ onTestFinished }: TestContext) {
  const site: Site = { client, endpoint: store.endpoint, folder: await newFolder() };
  const log = new EventLog(site.folder);
  const actors: Actor[] = [];
  onTestFinished(async () => {
    await Promise.all(actors.map((actor) => actor.end('SIGKILL')));
    log.killAll();
  });
  return { site, log, actors };
}

interface Supervisor {
  readonly actor: Actor;
  reload(): unknown;
  restart(): unknown;
}

const wrapper =
  (...flags: string[]) =>
  async (site: Site, command: Command): Promise<Supervisor> => {
    const { actor, change } = await startWrapper(site, [...flags, '--kill-after', '8s'], command);
    return { actor, reload: () => actor.child.kill('SIGHUP'), restart: () => change(1) };
  };

const SUPERVISORS: Record<string, (site: Site, command: Command) => Promise<Supervisor>> = {
  exec_cmd: async (site, exec_cmd) => {
    const { actor, change, edit } = await startRenderer(site, { exec_cmd, reload_signal: 'HUP' });
    return { actor, reload: () => change(1), restart: () => edit({ exec_cmd }) };
  },
  'roster exec': wrapper('exec'),
  'registrator exec': wrapper('registrator', 'exec', '--port', '0', '--ip', '127.0.0.1'),
};

describe.concurrent.each(Object.entries(SUPERVISORS))('%s', (user, start) => {
  it.for(Object.entries(PROGRAMS))('reloads, restarts and stops %s', async ([name, program], context) => {
    const { site, log, actors } = await prepare(context);
    const { actor, reload, restart } = await start(site, program(log));
    actors.push(actor);
    await log.waitFor('start');
    await reload();
    await log.waitFor('SIGHUP');
    await restart();
    await log.waitFor('start', 2);
    actor.child.kill('SIGTERM');
    await log.waitFor('SIGTERM', 2);
    const isStubborn = name.includes('ignores');
    if (isStubborn && user === 'exec_cmd') {
      // The restart already exercised the 30 s timeout. A second signal makes the renderer kill the process and exit
      // immediately.
      await actor.end('SIGINT');
      await eventually('the program has been killed', () => log.running.length === 0);
    }
    await actor.gone;
    context.expect(log.running).toEqual([]);
    const stop = isStubborn ? ['SIGTERM'] : ['SIGTERM', 'exit'];
    context.expect(log.events.slice(0, 3 + 2 * stop.length)).toEqual(['start', 'SIGHUP', ...stop, 'start', ...stop]);
  });
});

it('exec_cmd starts a replacement only after the process group has exited, both on a change and after a crash', async (context) => {
  const { site, log, actors } = await prepare(context);
  const { actor, change } = await startRenderer(site, { exec_cmd: `${log.server('prefork').join(' ')}; exit $?` });
  actors.push(actor);
  await log.waitFor('start');
  await change(1);
  await log.waitFor('start', 2);
  const shell = readProcess(log.running[0]!)!.group;
  process.kill(shell, 'SIGKILL');
  await log.waitFor('start', 3);
  await actor.end('SIGTERM');
  context.expect(log.running).toEqual([]);
  context.expect(log.events).toEqual([1, 2, 3].flatMap(() => ['start', 'SIGTERM', 'exit']));
});

/** Runs a command once. Resolves with its error, or with undefined if it succeeded. */
type OneShot = (site: Site, command: Command, timeoutMs: number, actors: Actor[]) => Promise<string | undefined>;

const rendererCommand =
  (field: string): OneShot =>
  async (site, command, timeoutMs, actors) => {
    const fields = { reload_cmd: 'true', [field]: command, [`${field}_timeout`]: `${timeoutMs}ms` };
    const { actor } = await startRenderer(site, fields, { mode: '--onetime' });
    actors.push(actor);
    if ((await actor.gone) === 0) return undefined;
    await actor.says('timed out');
    return actor.errors.split('\n').find((line) => line.includes('timed out'));
  };

const ONE_SHOTS: Record<string, OneShot> = {
  check_cmd: rendererCommand('check_cmd'),
  reload_cmd: rendererCommand('reload_cmd'),
  probe_cmd: rendererCommand('probe_cmd'),
  'a command health check': (_site, command, timeoutMs) =>
    commandProbe(typeof command === 'string' ? ['sh', '-c', command] : [command[0]!, ...command.slice(1)])
      .run(timeoutMs)
      .then(
        () => undefined,
        (error: Error) => error.message,
      ),
};

describe.concurrent.each(Object.entries(ONE_SHOTS))('%s', (_user, run) => {
  it.for(Object.entries(PROGRAMS))('kills the entire process group of %s on timeout', async ([, program], context) => {
    const { site, log, actors } = await prepare(context);
    let error: string | undefined;
    // On a busy host, the process may take longer to start.
    for (let timeoutMs = 1_500; !log.events.includes('start') && timeoutMs < 30_000; timeoutMs *= 2) {
      error = await run(site, program(log), timeoutMs, actors);
      context.expect(log.running).toEqual([]);
    }
    context.expect(log.events).toContain('start');
    context.expect(error).toContain('timed out');
    // The log escapes each NUL byte as six characters.
    context.expect(error!.length).toBeLessThan(7 * OUTPUT_BYTES_MAX);
  });

  it('leaves a daemon running when the command succeeds', async (context) => {
    const { site, log, actors } = await prepare(context);
    const error = await run(site, `${log.server().join(' ')} > /dev/null 2>&1 &`, 60_000, actors);
    await log.waitFor('start');
    context.expect([error, log.events, log.running.length]).toEqual([undefined, ['start'], 1]);
  });
});
