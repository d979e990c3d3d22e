/** A host with the production renderer, its configuration directory, a disk and the services that it reloads. */
import { EventEmitter } from 'node:events';
import { Client } from '../../../../client/etcd/client.ts';
import { Renderer, type ResourceStatus } from '../../../../confd/render/renderer.ts';
import type { Prng } from '../../../../core/util/prng.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { POOLED_OPERATIONS } from '../../../../lib/files/file-operations.ts';
import type { PublishedTemplate } from '../../../../model/renderer-report.ts';
import type { Journal } from '../journal.ts';
import {
  createFileError,
  DESCRIPTOR_OPERATIONS,
  SIMULATED_DIRECTORY,
  setChangeHook,
  writeText,
} from '../platform/files.ts';
import { currentProcess, nowMs, Process } from '../platform/scheduler.ts';
import { ENDPOINTS } from '../system/store.ts';
import { formatResourceFile, formatTemplate, type ResourceSpec } from './layout.ts';
import type { SimulatedProgram } from './program.ts';
import { Service } from './service.ts';

const RECONCILE_INTERVAL_MS = 60_000;
const WRITE_MS_MAX = 4;
const FILE_EVENT_DELAY_MS = 80;
/** At least a second, so that the checker sees every restart. */
const RESTART_MS_MIN = 1_000;
export const RESTART_MS_MAX = 10_000;

export class Host {
  readonly ip: string;
  readonly services: readonly Service[];
  isDiskFull = false;
  /** The renderer is killed after this many more file changes and commands. */
  stepsUntilKill = Number.POSITIVE_INFINITY;
  /** Undefined while the renderer is down. */
  startedMs: number | undefined;
  /** When a resource file was last edited, or a child crashed. Either can halt a rollout. */
  disturbedMs = Number.NEGATIVE_INFINITY;
  /** The last report that the renderer has published. */
  report: readonly PublishedTemplate[] = [];
  readonly #confDir: string;
  readonly #prng: Prng;
  readonly #journal: Journal;
  #process: Process | undefined;
  #renderer: Renderer | undefined;
  #watcher = new EventEmitter();

  constructor(number: number, resources: readonly ResourceSpec[], prng: Prng, journal: Journal) {
    this.ip = `10.2.0.${number}`;
    const root = `${SIMULATED_DIRECTORY}/${this.ip}`;
    this.#confDir = `${root}/confd`;
    this.#prng = prng;
    this.#journal = journal;
    this.services = [...new Set(resources.map(({ service }) => service))].map((spec) => {
      const own = resources.filter(({ service }) => service === spec);
      return new Service(own, root, prng, (text) => journal.note(this.ip, text));
    });
    for (const { resources: own, directory } of this.services) {
      for (const resource of own)
        writeText(`${this.#confDir}/conf.d/${resource.name}.toml`, formatResourceFile(resource, directory));
    }
  }

  /** Empty while the renderer is down. */
  readStatus(): ResourceStatus[] {
    return this.#renderer?.status() ?? [];
  }

  findService(resource: ResourceSpec): Service {
    return this.services.find(({ spec }) => spec === resource.service)!;
  }

  writeTemplate(resource: ResourceSpec, version: string): void {
    const path = `${this.#confDir}/templates/${resource.name}.tmpl`;
    writeText(path, formatTemplate(resource, version));
    this.#process?.schedule(FILE_EVENT_DELAY_MS, () => this.#watcher.emit('all', 'change', path));
  }

  /** Changes a field that has no effect on the files. */
  editResource(resource: ResourceSpec): void {
    const path = `${this.#confDir}/conf.d/${resource.name}.toml`;
    const service = this.findService(resource);
    this.#journal.note(this.ip, `the resource file of ${resource.name} is edited`);
    this.disturbedMs = nowMs();
    service.noteResourceEdit();
    writeText(
      path,
      `${formatResourceFile(resource, service.directory)}max_shrink = "${99 + this.#prng.int(100) / 100}%"\n`,
    );
    this.#process?.schedule(FILE_EVENT_DELAY_MS, () => this.#watcher.emit('all', 'change', path));
  }

  start(delayMs: number): void {
    this.#process = new Process(this.ip);
    this.#process.schedule(delayMs, () => {
      this.#journal.note(this.ip, 'the renderer starts');
      const client = new Client({ endpoints: ENDPOINTS });
      const log = this.#journal.createLogger(this.ip);
      this.startedMs = nowMs();
      const update = (read: () => readonly PublishedTemplate[]) => setImmediate(() => (this.report = read()));
      const [rolloutStore, publisher] = [
        { client, node: this.ip },
        { withOutput: false, update },
      ];
      this.#renderer = new Renderer(client, { confDir: this.#confDir, log, rolloutStore, publisher });
      void this.#renderer.run({ mode: 'watch', intervalMs: RECONCILE_INTERVAL_MS }, new AbortController().signal);
    });
  }

  /** The service manager restarts the renderer. */
  kill(): void {
    this.#journal.note(this.ip, 'the renderer is killed');
    this.#process?.kill();
    this.#renderer = undefined;
    this.startedMs = undefined;
    this.report = [];
    this.#watcher.removeAllListeners();
    this.stepsUntilKill = Number.POSITIVE_INFINITY;
    for (const service of this.services) service.noteRendererExit();
    this.start(RESTART_MS_MIN + this.#prng.int(RESTART_MS_MAX - RESTART_MS_MIN));
  }

  watch(): EventEmitter {
    const watcher = new EventEmitter();
    this.#watcher = watcher;
    setImmediate(() => watcher.emit('ready'));
    return watcher;
  }

  spawn([verb, name, argument = '']: readonly string[]): SimulatedProgram {
    const program = this.services.find(({ spec }) => spec.name === name)!.spawn(verb!, argument);
    setImmediate(() => this.#countStep());
    return program;
  }

  /** Never settles if the renderer is killed first. */
  async prepareChange(path: string, needsSpace: boolean): Promise<void> {
    await sleep(1 + this.#prng.int(WRITE_MS_MAX));
    for (const service of this.services) service.observeDisk();
    if (this.#countStep()) await new Promise(() => {});
    if (!needsSpace || !this.isDiskFull) return;
    for (const service of this.services) service.noteFailedWrite();
    throw createFileError('ENOSPC', path);
  }

  /** Returns whether the renderer was killed. */
  #countStep(): boolean {
    if (this.stepsUntilKill-- > 0) return false;
    this.kill();
    return true;
  }
}

/** Routes the renderers' commands, file changes and watches (seams.ts) to their hosts. */
export function connectHosts(hosts: readonly Host[]): void {
  const findHost = () => hosts.find(({ ip }) => ip === currentProcess().host)!;
  Object.assign(POOLED_OPERATIONS, DESCRIPTOR_OPERATIONS);
  setChangeHook((path, needsSpace) => findHost().prepareChange(path, needsSpace));
  const simulated = { spawn: (command: string[]) => findHost().spawn(command), watch: () => findHost().watch() };
  Object.assign(globalThis, { simulated });
}
