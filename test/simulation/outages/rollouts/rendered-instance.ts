/** An instance under the real renderer, as its `exec_cmd` with a `probe_cmd`. */
import { EventEmitter } from 'node:events';
import { Client } from '../../../../client/etcd/client.ts';
import { Renderer } from '../../../../confd/render/renderer.ts';
import { POOLED_OPERATIONS } from '../../../../lib/files/file-operations.ts';
import { DESCRIPTOR_OPERATIONS, readText, SIMULATED_DIRECTORY, writeText } from '../platform/files.ts';
import { currentProcess } from '../platform/scheduler.ts';
import { SimulatedProgram } from '../reloads/program.ts';
import { ENDPOINTS } from '../system/store.ts';
import { GROUP, Instance, PREFIX } from './instance.ts';

const PROBE_MS = 20;

export class RenderedInstance extends Instance {
  /** Two probes, 2 s apart. */
  readonly healthLagMs = 4_500;
  readonly #confDir = `${SIMULATED_DIRECTORY}/${this.name}`;
  readonly #dest = `${this.#confDir}/value`;
  #isFirst = true;
  #isStopping = false;

  spawn([verb]: readonly string[]): SimulatedProgram {
    const program = new SimulatedProgram();
    if (verb === 'probe') program.after(PROBE_MS, () => program.exit(this.servingSinceMs !== undefined));
    else void this.#runChild(program);
    return program;
  }

  protected async runWrapper(): Promise<boolean> {
    this.#writeResource();
    const client = new Client({ endpoints: ENDPOINTS });
    const stop = new AbortController();
    [this.#isFirst, this.#isStopping] = [true, false];
    this.onStopSignal = () => {
      this.#isStopping = true;
      stop.abort();
    };
    const [log, rolloutStore] = [this.journal.createLogger(this.name), { client, node: this.name }];
    const renderer = new Renderer(client, { confDir: this.#confDir, log, rolloutStore });
    await renderer.run({ mode: 'watch', intervalMs: 600_000 }, stop.signal);
    client.close();
    return true;
  }

  async #runChild(program: SimulatedProgram): Promise<void> {
    const run = new AbortController();
    program.onExit = () => {
      if (this.value !== undefined && !this.#isStopping) this.observer.onRestart(this, this.#readValue());
      run.abort();
      this.value = this.servingSinceMs = undefined;
    };
    const ended = this.runApplication(this.#readValue(), this.#isFirst, run.signal, () => {});
    this.#isFirst = false;
    await ended;
    if (run.signal.aborted) return;
    this.value = undefined;
    program.exit(false);
  }

  /** The rollback of a new host's first file removes it. */
  #readValue(): string {
    return readText(this.#dest) ?? 'crash-without-file';
  }

  #writeResource(): void {
    const { maxParallel, minAvailable, healthyDeadlineMs } = this.policy;
    const fields = {
      src: 'value.tmpl',
      dest: this.#dest,
      keys: [PREFIX.slice(0, -1)],
      exec_cmd: ['run'],
      probe_cmd: ['probe'],
      probe_cmd_timeout: healthyDeadlineMs / 1_000,
      max_parallel: maxParallel.unit === 'percent' ? `${maxParallel.amount}%` : maxParallel.amount,
      ...(minAvailable !== undefined && { min_available: minAvailable }),
    };
    const lines = Object.entries(fields).map(([field, value]) => `${field} = ${JSON.stringify(value)}\n`);
    writeText(`${this.#confDir}/conf.d/${GROUP}.toml`, `[template]\n${lines.join('')}`);
    writeText(`${this.#confDir}/templates/value.tmpl`, `{{getv "${PREFIX}value"}}`);
  }
}

/** Routes the renderers' commands (../reloads/seams.ts) to their instances. */
export function connectRenderers(instances: readonly RenderedInstance[]): void {
  Object.assign(POOLED_OPERATIONS, DESCRIPTOR_OPERATIONS);
  const spawn = (command: string[]) => instances.find(({ ip }) => ip === currentProcess().host)!.spawn(command);
  const watch = () => {
    const watcher = Object.assign(new EventEmitter(), { close: async () => {} });
    setImmediate(() => watcher.emit('ready'));
    return watcher;
  };
  Object.assign(globalThis, { simulated: { spawn, watch } });
}
