/**
 * Test fleet: a store plus instances of program.cjs, each running under a supervisor that supports coordinated
 * rollouts.
 */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, type TestContext, vi } from 'vitest';
import { type Outcome, rosterctl } from '../../ctl/run-ctl.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { startEtcd } from '../../support/etcd.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';
import { TEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';
import { TestProcess } from '../discovery/harness.ts';

export const PREFIX = '/config/web/';
export const SUPERVISOR_KINDS = ['registrator exec', 'roster exec', 'exec_cmd', 'reload_cmd'] as const;
export type SupervisorKind = (typeof SUPERVISOR_KINDS)[number];
export type Fault = 'crashing' | 'hanging' | 'failing' | 'broken' | 'stalling';

/** Concurrent tests share the CPU, so each one can take as long as its whole file. */
export const CONCURRENT_TEST_OPTIONS = { concurrent: true, timeout: TEST_TIMEOUT_MS };

const PROGRAM = fileURLToPath(new URL('program.cjs', import.meta.url));

export interface InstanceOptions {
  /** Defaults to 200ms. `null` uses the product default. */
  readonly minHealthy?: string | null;
  /** Sets `--healthy-deadline` or `probe_cmd_timeout`. */
  readonly deadline?: string | undefined;
  readonly startMs?: number;
  readonly prefixes?: readonly string[];
  /** The user to authenticate as. The password is always `pw`. */
  readonly user?: string;
  readonly flags?: readonly string[];
  /** Replaces `max_parallel` and `min_healthy` in the resource. */
  readonly fields?: string;
  /** Replaces the template, which otherwise renders `pool`. */
  readonly template?: string;
  /** Path to the compiled `roster` of another version. */
  readonly main?: string;
}

export interface Instance {
  readonly name: string;
  readonly port: number;
  process: TestProcess;
}

interface Store {
  readonly endpoint: string;
  stop(): Promise<void>;
}

export const waitUntil = (check: () => unknown, interval = 100): Promise<unknown> =>
  vi.waitFor(check, { timeout: WAIT_TIMEOUT_MS, interval });

export class Fleet {
  readonly directory = mkdtempSync(join(tmpdir(), 'roster-rollouts-'));
  readonly instances: Instance[] = [];
  readonly endpoint: string;
  /** The default user for {@link ctl}. */
  user: string | undefined;
  readonly #processes: TestProcess[] = [];

  private constructor(endpoint: string) {
    this.endpoint = endpoint;
    this.write('events', '');
  }

  static async start(context: TestContext, starting: Promise<Store> = startEmbedded()): Promise<Fleet> {
    const store = await starting;
    const fleet = new Fleet(store.endpoint);
    context.onTestFinished(async ({ task }) => {
      if (task.result?.state === 'fail')
        for (const { name, process } of fleet.instances) console.log(`${task.name}: ${name}:\n${process.stderr}`);
      await fleet.#close();
      await store.stop();
    });
    return fleet;
  }

  static startOnEtcd(context: TestContext): Promise<Fleet> {
    return Fleet.start(context, startEtcd(requirePeers(context, 'etcd').etcd));
  }

  ctl(line: string, user = this.user): Promise<Outcome> {
    const env = { ETCDCTL_ENDPOINTS: this.endpoint, ...(user !== undefined && { ETCDCTL_USER: `${user}:pw` }) };
    return rosterctl(['--dial-timeout=30s', '--command-timeout=30s', ...line.split(' ')], { env });
  }

  async ctlOk(line: string, user = this.user): Promise<string> {
    const { code, stdout, stderr } = await this.ctl(line, user);
    expect(code, `${line}\n${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  publish(pool: string, flags = ''): Promise<Outcome> {
    return this.ctl(`config publish ${PREFIX} pool=${pool} -m Test ${flags}`.trim());
  }

  async publishOk(pool: string): Promise<void> {
    await this.ctlOk(`config publish ${PREFIX} pool=${pool} -m Test`);
  }

  async status(): Promise<string> {
    return (await this.ctl(`config status ${PREFIX}`)).stdout;
  }

  write(name: string, text: string): void {
    const path = join(this.directory, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }

  read(name: string): string {
    return readFileSync(join(this.directory, name), 'utf8');
  }

  /** Injects a fault into processes that subsequently start with this `pool` value. */
  setFault(pool: string, fault: Fault | 'none'): void {
    this.write(`faults/${pool}`, fault);
  }

  /** The event log, one line per event: `NAME POOL` (on startup), `NAME listening` or `NAME SIGHUP`. */
  get events(): string[] {
    return this.read('events').split('\n').slice(0, -1);
  }

  /** Returns the instance name for each occurrence of `event`, in order. */
  listInstancesByEvent(event: string): string[] {
    return this.events.filter((line) => line.endsWith(` ${event}`)).map((line) => line.split(' ')[0]!);
  }

  /** Queries each instance directly for the `pool` value that it serves. */
  fetchServedValues(): Promise<string[]> {
    const fetchPool = async ({ port }: Instance): Promise<string> =>
      (await fetch(`http://127.0.0.1:${port}/pool`, { headers: { connection: 'close' } })).text();
    return Promise.all(this.instances.map((instance) => fetchPool(instance).catch(() => 'down')));
  }

  async waitUntilServing(...pools: string[]): Promise<void> {
    const expected = pools.length === 1 ? this.instances.map(() => pools[0]) : pools;
    await waitUntil(async () => expect(await this.fetchServedValues()).toEqual(expected));
  }

  /** Waits until the rollout group for {@link PREFIX} has `size` healthy members running the latest values. */
  async waitUntilSettled(size = this.instances.length): Promise<void> {
    await waitUntil(async () => {
      const members = await this.ctlOk(`get --prefix /_roster/subscribers/${PREFIX}/rollouts/`);
      expect(members.match(/"state":"\w+"/g)).toEqual(Array(size).fill('"state":"current"'));
    });
  }

  /** Waits until every instance reports that it is running the stable release. */
  async waitForReports(): Promise<void> {
    const { length } = this.instances;
    await waitUntil(async () => expect(await this.status()).toContain(`running on ${length} of ${length} instances`));
  }

  /** Waits until one status contains all `texts`. Polls slowly, because the wait takes seconds and a status is costly. */
  async waitForStatus(...texts: string[]): Promise<void> {
    await waitUntil(async () => {
      const status = await this.status();
      for (const text of texts) expect(status).toContain(text);
    }, 1_000);
  }

  spawn(file: string, args: readonly string[]): TestProcess {
    const child = new TestProcess(file, args);
    this.#processes.push(child);
    return child;
  }

  async add(kind: SupervisorKind, count: number, options: InstanceOptions = {}): Promise<void> {
    for (let i = 0; i < count; i++) {
      const [name, port] = [`web-${this.instances.length + 1}`, await freePort()];
      const program = [process.execPath, PROGRAM, this.directory, name, `${port}`, `${options.startMs ?? 0}`];
      const args = kind.endsWith('_cmd')
        ? this.#prepareRenderer(kind, { name, port, program }, options)
        : this.#listExecArgs(kind, { name, port, program }, options);
      this.instances.push({ name, port, process: this.spawn(process.execPath, [options.main ?? rosterMain, ...args]) });
    }
  }

  async restart(instance: Instance): Promise<void> {
    await instance.process.kill('SIGTERM');
    instance.process = this.spawn(process.execPath, instance.process.child.spawnargs.slice(1));
  }

  #listExecArgs(kind: SupervisorKind, { name, port, program }: InstanceSpec, options: InstanceOptions): string[] {
    const { minHealthy = '200ms', deadline, prefixes = [PREFIX], user, flags = [] } = options;
    const service = `--name web --ip 127.0.0.1 --hostname ${name} --tags blue --attr zone=a`;
    return [
      ...(kind === 'roster exec' ? ['exec'] : ['registrator', 'exec', ...service.split(' ')]),
      ...`--endpoints ${this.endpoint} --instance ${name} --config ${prefixes.join(' ')}`.split(' '),
      '--port',
      `${port}`,
      ...(minHealthy !== null ? ['--min-healthy', minHealthy] : []),
      ...(deadline === undefined ? [] : ['--healthy-deadline', deadline]),
      ...(user === undefined ? [] : ['--user', `${user}:pw`]),
      ...flags,
      '--',
      ...program,
    ];
  }

  #prepareRenderer(kind: SupervisorKind, { name, port, program }: InstanceSpec, options: InstanceOptions): string[] {
    const { minHealthy = '200ms', deadline, user, flags = [] } = options;
    const home = join(this.directory, name);
    const pacing = `max_parallel = "25%"\n${minHealthy === null ? '' : `min_healthy = "${minHealthy}"`}`;
    const probe = `probe_cmd = "curl -sf http://127.0.0.1:${port}/pool"\nprobe_cmd_timeout = "${deadline ?? '10s'}"`;
    // An orphaned process may linger as a zombie, so the script waits on its lock instead of its PID.
    this.write(
      `${name}/restart.sh`,
      `cd ${home}
      flock -n lock true || kill $(cat pid)
      exec 9> lock; flock 9
      ${program.join(' ')} > /dev/null 2>&1 &
      echo $! > pid`,
    );
    this.write(`${name}/templates/pool.tmpl`, options.template ?? `{{getv "${PREFIX}pool"}}`);
    this.write(
      `${name}/conf.d/web.toml`,
      `[template]
      src = "pool.tmpl"
      dest = "${home}/pool"
      keys = ["/config/web"]
      ${kind} = "${kind === 'exec_cmd' ? program.join(' ') : `sh ${home}/restart.sh`}"
      ${options.fields ?? `${pacing}\n${probe}`}`,
    );
    return [
      ...`confd --watch --node ${this.endpoint} --confdir ${home} --node-name ${name} --publish state`.split(' '),
      ...(user === undefined ? [] : ['--username', user, '--password', 'pw']),
      ...flags,
    ];
  }

  async #close(): Promise<void> {
    await Promise.all(this.#processes.map((actor) => actor.kill('SIGTERM')));
    const homes = this.instances.map(({ name }) => join(this.directory, name));
    const stop = 'cd "$0"; flock -n lock true || kill -9 $(cat pid)';
    for (const home of homes) if (existsSync(join(home, 'pid'))) await new TestProcess('sh', ['-c', stop, home]).exited;
    rmSync(this.directory, { recursive: true, force: true });
  }
}

interface InstanceSpec extends Pick<Instance, 'name' | 'port'> {
  readonly program: readonly string[];
}
