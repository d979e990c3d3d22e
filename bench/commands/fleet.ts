/** A store with agents and renderers, in which every service has a route and reads the same configuration. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { waitForIdle, waitUntil } from '../agents/wait-until.ts';
import { type RunningProgram, resolveEntryPoint, startRoster } from '../support/programs.ts';
import { startServers } from '../support/servers.ts';

export const CONFIG_PREFIX = '/config/shared/';

const SERVICES_PER_AGENT = 1_000;
const RENDERERS = ['lb0', 'lb1'];
const TEMPLATE = '{{range routes}}{{.Host}}{{range .Routes}}{{range .Servers}} {{.Endpoint}}{{end}}{{end}}\n{{end}}';
/** The default check of an instance with routes connects twice a second, which would keep a small host busy. */
const CHECK = { tcp: true, interval: '1h' };
const COMMAND_LIMITS = { timeout: 120_000, maxBuffer: 256 * 1024 * 1024 };
const POLL_MS = 1_000;

export const formatServiceName = (index: number): string => `site${String(index).padStart(5, '0')}`;
const formatHost = (service: string): string => `${service}.example.test`;

export interface CommandFleet extends AsyncDisposable {
  /** Resolves with the output of `rosterctl`, and rejects if it fails. */
  run(args: readonly string[]): Promise<string>;
  /** Resolves once the store, the agents and the renderers have nothing left to do. */
  settle(): Promise<void>;
  /** Contains a file with one key for each service, for `apply`. */
  readonly keysDirectory: string;
}

/** `checkout` selects the build of `rosterctl`. */
export async function startFleet(serviceCount: number, checkout: string | undefined): Promise<CommandFleet> {
  await using stack = new AsyncDisposableStack();
  const { path: directory } = stack.use(await mkdtempDisposable(join(tmpdir(), 'roster-bench-commands-')));
  const store = stack.adopt(await startServers('roster', 1), (cluster) => cluster.stop());
  const member = store.members[0]!;
  const connection = ['--endpoints', `http://127.0.0.1:${member.port}`];
  const pids = [member.pid];
  const start = async (args: readonly string[]): Promise<void> => {
    const program = await startRoster([...args, ...connection, '--allow-loopback', '--log-level', 'error']);
    pids.push(stack.adopt(program, ({ stop }: RunningProgram) => stop()).pid);
  };
  const run = async (args: readonly string[]): Promise<string> => {
    const command = [resolveEntryPoint('ctl', checkout), ...connection, '--command-timeout', '60s', ...args];
    return (await promisify(execFile)(process.execPath, command, COMMAND_LIMITS)).stdout;
  };
  const settle = async (): Promise<void> => {
    for (const pid of pids) await waitForIdle(pid);
  };

  const application = stack.use(createServer((socket) => socket.destroy()).listen(0, '127.0.0.1'));
  await once(application, 'listening');
  const { port } = application.address() as AddressInfo;
  await run(['config', 'publish', CONFIG_PREFIX, 'a=1', '-m', 'First']);
  const names = Array.from({ length: serviceCount }, (_, index) => formatServiceName(index));
  for (let first = 0; first < serviceCount; first += SERVICES_PER_AGENT) {
    const node = `host${first / SERVICES_PER_AGENT}`;
    const services = names
      .slice(first, first + SERVICES_PER_AGENT)
      .map((name) => ({ name, port, routes: [formatHost(name)], reads: [CONFIG_PREFIX], check: CHECK }));
    const files = await writeJson(join(directory, node), services);
    await start(['registrator', '--no-docker', '--files', files, '--hostname', node, '--ip', '127.0.0.1']);
  }
  const template = join(directory, 'routes.tmpl');
  await writeFile(template, TEMPLATE);
  for (const node of RENDERERS) {
    const path = join(directory, node);
    await start(['confd', '--template', `${template}:${path}.conf`, '--node-name', node, '--state-dir', path]);
  }
  // On a small host, the programs that are starting can make a command time out.
  const countActive = async () => (await run(['route', 'list']).catch(() => '')).match(/ active$/gm)?.length;
  await waitUntil('active routes', async () => (await countActive()) === serviceCount, POLL_MS);

  const keysDirectory = await writeJson(join(directory, 'keys'), Object.fromEntries(names.map((name) => [name, 1])));
  const resources = stack.move();
  return { run, settle, keysDirectory, [Symbol.asyncDispose]: () => resources.disposeAsync() };
}

async function writeJson(directory: string, content: unknown): Promise<string> {
  await mkdir(directory);
  await writeFile(join(directory, 'all.json'), JSON.stringify(content));
  return directory;
}
