/** Tests every caller of the process runner against the same set of programs. */
import { afterAll, beforeAll, describe, it, type TestContext } from 'vitest';
import { Client } from '../../../client/index.ts';
import { commandProbe } from '../../../health-checks/probes.ts';
import { type Command, OUTPUT_BYTES_MAX } from '../../../lib/process/command.ts';
import { readProcess } from '../../../lib/process/process-table.ts';
import { createTempDirFactory } from '../../ctl/temp-dirs.ts';
import type { TestProcess } from '../../e2e/discovery/harness.ts';
import { eventually } from '../../registrator/wait.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { TIER } from '../../support/tier.ts';
import { EventLog } from './event-log.ts';
import { type SupervisorFixture, startRenderer, startWrapper } from './supervisors.ts';

const PROGRAMS: Record<string, (log: EventLog) => Command> = {
  'a shell wrapper with exec': (log) => `exec ${log.buildServerCommand().join(' ')}`,
  'a shell wrapper without exec': (log) => `${log.buildServerCommand().join(' ')}; exit $?`,
  'a job in a nested process group': (log) => ['bash', '-c', `set -m; ${log.buildServerCommand().join(' ')} & wait`],
  'a pre-forking server': (log) => log.buildServerCommand('prefork'),
  'a program that ignores SIGTERM': (log) => log.buildServerCommand('stubborn'),
  'a program that leaves a child behind': (log) => log.buildServerCommand('leaky'),
  'a program that floods its output': (log) => log.buildServerCommand('flood'),
};

const createTempDir = createTempDirFactory();
let store: EmbeddedStore;
let client: Client;

beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

async function createFixture({ onTestFinished }: TestContext) {
  const fixture: SupervisorFixture = { client, endpoint: store.endpoint, folder: await createTempDir() };
  const log = new EventLog(fixture.folder);
  const processes: TestProcess[] = [];
  onTestFinished(async () => {
    await Promise.all(processes.map((actor) => actor.kill('SIGKILL')));
    log.killAll();
  });
  return { site: fixture, log, actors: processes };
}

interface Supervisor {
  readonly actor: TestProcess;
  reload(): unknown;
  restart(): unknown;
}

const createWrapperStarter =
  (...flags: string[]) =>
  async (fixture: SupervisorFixture, command: Command): Promise<Supervisor> => {
    const { actor, change } = await startWrapper(fixture, [...flags, '--kill-after', '8s'], command);
    return { actor, reload: () => actor.child.kill('SIGHUP'), restart: () => change(1) };
  };

const SUPERVISORS: Record<string, (fixture: SupervisorFixture, command: Command) => Promise<Supervisor>> = {
  exec_cmd: async (fixture, exec_cmd) => {
    const { actor, change, edit } = await startRenderer(fixture, { exec_cmd, reload_signal: 'HUP' });
    return { actor, reload: () => change(1), restart: () => edit({ exec_cmd }) };
  },
  'roster exec': createWrapperStarter('exec'),
  'registrator exec': createWrapperStarter('registrator', 'exec', '--port', '0', '--ip', '127.0.0.1'),
};

const supervisorCount = Object.keys(SUPERVISORS).length;

describe.concurrent.each(Object.entries(SUPERVISORS))('%s', (supervisor, start) => {
  // The supervisors share one process runner, so CI gives each a different share of the programs.
  const share = Object.keys(SUPERVISORS).indexOf(supervisor);
  const programs = Object.entries(PROGRAMS).filter((_, index) => TIER === 'soak' || index % supervisorCount === share);
  it.for(programs)('reloads, restarts and stops %s', async ([name, program], context) => {
    const { site, log, actors } = await createFixture(context);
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
    if (isStubborn && supervisor === 'exec_cmd') {
      // The restart already exercised the 30 s timeout. A second signal makes the renderer kill the process and exit
      // immediately.
      await actor.kill('SIGINT');
      await eventually('the program has been killed', () => log.running.length === 0);
    }
    await actor.exited;
    context.expect(log.running).toEqual([]);
    const stop = isStubborn ? ['SIGTERM'] : ['SIGTERM', 'exit'];
    context.expect(log.events.slice(0, 3 + 2 * stop.length)).toEqual(['start', 'SIGHUP', ...stop, 'start', ...stop]);
  });
});

it('exec_cmd starts a replacement only after the process group has exited, both on a change and after a crash', async (context) => {
  const { site, log, actors } = await createFixture(context);
  const { actor, change } = await startRenderer(site, {
    exec_cmd: `${log.buildServerCommand('prefork').join(' ')}; exit $?`,
  });
  actors.push(actor);
  await log.waitFor('start');
  await change(1);
  await log.waitFor('start', 2);
  const shell = readProcess(log.running[0]!)!.group;
  process.kill(shell, 'SIGKILL');
  await log.waitFor('start', 3);
  await actor.kill('SIGTERM');
  context.expect(log.running).toEqual([]);
  context.expect(log.events).toEqual([1, 2, 3].flatMap(() => ['start', 'SIGTERM', 'exit']));
});

/** Runs a command once. Resolves with its error, or with undefined if it succeeded. */
type OneShotRunner = (
  fixture: SupervisorFixture,
  command: Command,
  timeoutMs: number,
  processes: TestProcess[],
) => Promise<string | undefined>;

const createRendererRunner =
  (field: string): OneShotRunner =>
  async (fixture, command, timeoutMs, processes) => {
    const fields = { reload_cmd: 'true', [field]: command, [`${field}_timeout`]: `${timeoutMs}ms` };
    const { actor } = await startRenderer(fixture, fields, { mode: '--onetime' });
    processes.push(actor);
    if ((await actor.exited) === 0) return undefined;
    await actor.waitForLog('timed out');
    return actor.stderr.split('\n').find((line) => line.includes('timed out'));
  };

const ONE_SHOT_RUNNERS: Record<string, OneShotRunner> = {
  check_cmd: createRendererRunner('check_cmd'),
  reload_cmd: createRendererRunner('reload_cmd'),
  probe_cmd: createRendererRunner('probe_cmd'),
  'a command health check': (_fixture, command, timeoutMs) =>
    commandProbe(typeof command === 'string' ? ['sh', '-c', command] : [command[0]!, ...command.slice(1)])
      .run(timeoutMs)
      .then(
        () => undefined,
        (error: Error) => error.message,
      ),
};

describe.concurrent.each(Object.entries(ONE_SHOT_RUNNERS))('%s', (_user, run) => {
  it.for(Object.entries(PROGRAMS))('kills the entire process group of %s on timeout', async ([, program], context) => {
    const { site, log, actors } = await createFixture(context);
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
    const { site, log, actors } = await createFixture(context);
    const error = await run(site, `${log.buildServerCommand().join(' ')} > /dev/null 2>&1 &`, 60_000, actors);
    await log.waitFor('start');
    context.expect([error, log.events, log.running.length]).toEqual([undefined, ['start'], 1]);
  });
});
