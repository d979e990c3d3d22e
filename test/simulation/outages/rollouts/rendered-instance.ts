/** An instance under the real renderer, as its `exec_cmd`. */
import { EventEmitter } from 'node:events';
import { Client } from '../../../../client/etcd/client.ts';
import { decideToPublish } from '../../../../confd/cli/publish-decision.ts';
import { Publisher } from '../../../../confd/cli/publisher.ts';
import { EnvironmentBackend } from '../../../../confd/keys/backends/environment.ts';
import { FilesBackend } from '../../../../confd/keys/backends/files.ts';
import { BackendKeySource } from '../../../../confd/keys/backends/listed-keys.ts';
import { MergedKeySource } from '../../../../confd/keys/backends/merged-keys.ts';
import type { KeySourceFactory } from '../../../../confd/keys/key-source.ts';
import { openReleasedKeys } from '../../../../confd/keys/released-mirror.ts';
import { Renderer } from '../../../../confd/render/renderer.ts';
import { POOLED_OPERATIONS } from '../../../../lib/files/file-operations.ts';
import type { RolloutPolicy } from '../../../../model/rollouts/policy.ts';
import type { Journal } from '../journal.ts';
import { DESCRIPTOR_OPERATIONS, readText, SIMULATED_DIRECTORY, writeText } from '../platform/files.ts';
import { currentProcess, type Process } from '../platform/scheduler.ts';
import { SimulatedProgram } from '../reloads/program.ts';
import { ENDPOINTS } from '../system/store.ts';
import { GROUP, Instance, type InstanceOptions, type Observer } from './instance.ts';

const PROBE_MS = 20;
const FILE_EVENT_DELAY_MS = 80;

export interface RendererSettings extends InstanceOptions {
  /** Whether the resource sets `max_parallel` and the fields that require it. Default: true. */
  readonly setsMaxParallel?: boolean;
  /** Whether the renderer publishes reports, as it does on Roster by default. Without them, it ignores releases. */
  readonly publishes?: boolean;
  /** A backend that overrides the store's keys. Requires `publishes`. */
  readonly backend?: 'file' | 'env' | undefined;
}

export class RenderedInstance extends Instance {
  /** Two probes, 2 s apart. */
  readonly healthLagMs = 4_500;
  readonly #settings: RendererSettings;
  readonly #confDir = `${SIMULATED_DIRECTORY}/${this.name}`;
  readonly #dest = `${this.#confDir}/value`;
  readonly #valueFile = `${this.#confDir}/values.json`;
  readonly #localValues: Record<string, string> = {};
  #watchers: { readonly process: Process; readonly emitter: EventEmitter }[] = [];
  #isFirst = true;
  #isStopping = false;

  constructor(
    number: number,
    policy: RolloutPolicy,
    startupMs: number,
    observer: Observer,
    journal: Journal,
    settings: RendererSettings = {},
  ) {
    super(number, policy, startupMs, observer, journal, settings);
    this.#settings = settings;
    this.#writeResource();
    this.editTemplate('');
    this.#writeValueFile();
  }

  protected get commandField(): string {
    return 'exec_cmd';
  }

  spawn([verb]: readonly string[]): SimulatedProgram {
    const program = new SimulatedProgram();
    if (verb === 'probe') program.after(PROBE_MS, () => program.exit(this.servingSinceMs !== undefined));
    else this.runCommand(program);
    return program;
  }

  watch(): EventEmitter {
    const emitter = Object.assign(new EventEmitter(), { close: async () => {} });
    this.#watchers.push({ process: currentProcess(), emitter });
    setImmediate(() => emitter.emit('ready'));
    return emitter;
  }

  /** The output is the key `value`, the key `extra` if it exists, and `text` unless it is empty, joined by `+`. */
  editTemplate(text: string): void {
    const [value, extra] = ['value', 'extra'].map((name) => JSON.stringify(this.options.prefix + name));
    const template = `{{getv ${value}}}{{if exists ${extra}}}+{{getv ${extra}}}{{end}}${text && `+${text}`}`;
    this.#editFile(`${this.#confDir}/templates/value.tmpl`, template);
  }

  /** Sets a key in the file or environment backend. The environment changes when the renderer next starts. */
  setLocalValue(name: string, value: string): void {
    if (this.#settings.backend === undefined) throw new Error(`${this.name} has no file or environment backend`);
    this.#localValues[this.options.prefix + name] = value;
    if (this.#settings.backend === 'file') this.#writeValueFile();
  }

  protected async runWrapper(): Promise<boolean> {
    const client = new Client({ endpoints: ENDPOINTS });
    const stop = new AbortController();
    [this.#isFirst, this.#isStopping, this.#watchers] = [true, false, []];
    this.onStopSignal = () => {
      this.#isStopping = true;
      stop.abort();
    };
    const [node, log] = [this.name, this.journal.createLogger(this.name)];
    const decision = this.#settings.publishes ? decideToPublish(client, node, log) : undefined;
    const publisher = decision && new Publisher(client, { node, withOutput: false, decision, log });
    const renderer = new Renderer(decision === undefined ? client : this.#openBackends(client, decision), {
      confDir: this.#confDir,
      stateDir: `${this.#confDir}/state`,
      log,
      rolloutStore: { client, node },
      stopping: stop.signal,
      ...(publisher && { publisher }),
    });
    await renderer.run({ mode: 'watch', intervalMs: 600_000 }, stop.signal);
    await publisher?.close();
    client.close();
    return true;
  }

  /** Runs the command in {@link commandField}. */
  protected runCommand(program: SimulatedProgram): void {
    void this.#runChild(program);
  }

  /** The rollback of a new host's first file removes it. */
  protected readValue(): string {
    return readText(this.#dest) ?? 'crash-without-file';
  }

  /** Mirrors confd/cli/open-backends.ts. */
  #openBackends(client: Client, decision: Promise<boolean>): KeySourceFactory {
    const openStore = openReleasedKeys(client, this.name, { keepsDeletedPrefixes: true }, {}, decision);
    const { backend } = this.#settings;
    if (backend === undefined) return openStore;
    const variables = Object.entries(this.#localValues).map(([key, value]) => [
      key.slice(1).replaceAll('/', '_').toUpperCase(),
      value,
    ]);
    return (log, options) => {
      const local =
        backend === 'file'
          ? new FilesBackend({ paths: [this.#valueFile], filter: '*' }, log)
          : new EnvironmentBackend(Object.fromEntries(variables));
      return new MergedKeySource([openStore(log, options), new BackendKeySource(local, log, options)]);
    };
  }

  async #runChild(program: SimulatedProgram): Promise<void> {
    const run = new AbortController();
    program.onExit = () => {
      if (this.value !== undefined && !this.#isStopping) this.observer.onRestart(this, this.readValue());
      run.abort();
      this.value = undefined;
    };
    const ended = this.runApplication(this.readValue(), this.#isFirst, run.signal, () => {});
    this.#isFirst = false;
    await ended;
    if (run.signal.aborted) return;
    this.value = undefined;
    program.exit(false);
  }

  #writeValueFile(): void {
    const pairs = Object.entries(this.#localValues).map(([key, value]) => [key.slice(1), value]);
    this.#editFile(this.#valueFile, JSON.stringify(Object.fromEntries(pairs)));
  }

  #editFile(path: string, text: string): void {
    writeText(path, text);
    for (const { process, emitter } of this.#watchers)
      process.schedule(FILE_EVENT_DELAY_MS, () => emitter.emit('all', 'change', path));
  }

  #writeResource(): void {
    const { maxParallel, minAvailable, minHealthyMs, healthyDeadlineMs } = this.policy;
    const fields = {
      src: 'value.tmpl',
      dest: this.#dest,
      keys: [this.options.prefix.slice(0, -1)],
      [this.commandField]: ['run'],
      ...(this.options.hasCheck && { probe_cmd: ['probe'], probe_cmd_timeout: healthyDeadlineMs / 1_000 }),
      ...(this.#settings.setsMaxParallel !== false && {
        max_parallel: maxParallel.unit === 'percent' ? `${maxParallel.amount}%` : maxParallel.amount,
        min_healthy: minHealthyMs / 1_000,
        ...(minAvailable !== undefined && { min_available: minAvailable }),
      }),
    };
    const lines = Object.entries(fields).map(([field, value]) => `${field} = ${JSON.stringify(value)}\n`);
    writeText(`${this.#confDir}/conf.d/${GROUP}.toml`, `[template]\n${lines.join('')}`);
  }
}

/** Routes the renderers' commands and file watches (../reloads/seams.ts) to their instances. */
export function connectRenderers(instances: readonly RenderedInstance[]): void {
  Object.assign(POOLED_OPERATIONS, DESCRIPTOR_OPERATIONS);
  const findInstance = () => instances.find(({ ip }) => ip === currentProcess().host)!;
  const simulated = {
    spawn: (command: string[]) => findInstance().spawn(command),
    watch: () => findInstance().watch(),
  };
  Object.assign(globalThis, { simulated });
}
