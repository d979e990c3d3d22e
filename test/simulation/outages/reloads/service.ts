/** A service that reads every file in its directory, and the commands that check, reload and probe it. */
import type { Prng } from '../../../../core/util/prng.ts';
import { check } from '../../cluster/violation.ts';
import { listFiles, readText } from '../platform/files.ts';
import { nowMs, scheduleKernelTask } from '../platform/scheduler.ts';
import { isChild, isLoadable, passesCheck, type ResourceSpec, type ServiceSpec } from './layout.ts';
import { SimulatedProgram } from './program.ts';

/** File contents by name. */
export type Files = ReadonlyMap<string, string>;
export type CommandFault = 'slow' | 'failing' | 'hanging';

/** The manual asks for a confirmation if a service takes longer than 2 s to read its files. */
const READ_DELAY_MS_MAX = 1_000;
const DURATION_MS_MAX = { normal: 300, slow: 8_000 };

export const formatFiles = (files: Files | undefined): string =>
  files === undefined ? 'nothing' : `[${[...files].map(([name, content]) => `${name}: ${content}`).join(', ')}]`;

export class Service {
  readonly spec: ServiceSpec;
  readonly directory: string;
  readonly resources: readonly ResourceSpec[];
  /** Undefined while the service is down. */
  loaded: Files | undefined;
  fault: CommandFault | undefined;
  /** When the renderer asked for each load. */
  readonly requestsMs: number[] = [];
  readonly #prng: Prng;
  readonly #note: (text: string) => void;
  readonly #checkedContents = new Set<string>();
  #pendingLoads = 0;
  #hasLoadFailed = false;
  /** The files of the last request, while the renderer has no reason to doubt that it succeeded. */
  #requested: string | undefined;

  constructor(resources: readonly ResourceSpec[], root: string, prng: Prng, note: (text: string) => void) {
    this.spec = resources[0]!.service;
    this.resources = resources;
    this.directory = `${root}/${this.spec.name}`;
    this.loaded = isChild(this.spec) ? undefined : new Map();
    this.#prng = prng;
    this.#note = (text) => note(`${this.spec.name} ${text}`);
  }

  get disk(): Files {
    const names = listFiles(this.directory).filter((name) => !name.startsWith('.'));
    return new Map(names.sort().map((name) => [name, readText(`${this.directory}/${name}`)!]));
  }

  /** Whether the service has been asked to load its files, and has not read them yet. */
  get isLoading(): boolean {
    return this.#pendingLoads > 0;
  }

  findResource(file: string): ResourceSpec {
    return this.resources.find(({ name }) => file.startsWith(`${name}.`))!;
  }

  listUnchecked(files: Files): string[] {
    const isUnchecked = ([file, content]: [string, string]) =>
      this.findResource(file).check !== 'none' && !this.#checkedContents.has(content);
    return [...files].filter(isUnchecked).map(([file]) => file);
  }

  /** A child exits with the renderer, as it does under systemd or in a container. */
  noteRendererExit(): void {
    this.#requested = undefined;
    if (isChild(this.spec)) this.loaded = undefined;
  }

  /** Starts one of the commands in layout.ts. */
  spawn(verb: string, argument: string): SimulatedProgram {
    const program = new SimulatedProgram();
    if (verb === 'run') this.#runAsChild(program);
    else {
      const { fault } = this;
      const durationMs = 1 + this.#prng.int(fault === 'slow' ? DURATION_MS_MAX.slow : DURATION_MS_MAX.normal);
      if (verb === 'command' || verb === 'signal') this.#noteRequest(verb);
      program.onExit = (isOk) => {
        if (!isOk && !verb.startsWith('check') && (fault !== undefined || !this.isLoading)) this.#requested = undefined;
      };
      if (fault !== 'hanging')
        program.after(durationMs, () => program.exit(fault !== 'failing' && this.#execute(verb, argument)));
    }
    return program;
  }

  #execute(verb: string, argument: string): boolean {
    switch (verb) {
      case 'check':
        return this.#check([readText(argument)!]);
      case 'check-in-place':
        return this.#check([...this.disk].filter(([file]) => file.startsWith(`${argument}.`)).map(([, text]) => text));
      case 'probe':
        return this.loaded !== undefined && !this.isLoading && !this.#hasLoadFailed;
      case 'signal':
        this.#loadLater(() => this.#load());
        return true;
      default:
        return this.#load();
    }
  }

  #runAsChild(program: SimulatedProgram): void {
    this.#noteRequest('start');
    program.onExit = () => {
      this.loaded = undefined;
    };
    program.onSignal = () => {
      this.#noteRequest('signal');
      program.after(1 + this.#prng.int(READ_DELAY_MS_MAX), () => this.#load());
      this.#loadLater(() => {}, READ_DELAY_MS_MAX);
    };
    program.after(1 + this.#prng.int(READ_DELAY_MS_MAX), () => this.#load() || program.exit(false));
    this.#loadLater(() => {}, READ_DELAY_MS_MAX);
  }

  /** The service is not part of the renderer's process, so it reads its files even after a kill. */
  #loadLater(load: () => void, delayMs = 1 + this.#prng.int(READ_DELAY_MS_MAX)): void {
    this.#pendingLoads++;
    scheduleKernelTask(delayMs, () => {
      this.#pendingLoads--;
      load();
    });
  }

  #check(contents: readonly string[]): boolean {
    const isValid = contents.every(passesCheck);
    if (isValid) for (const content of contents) this.#checkedContents.add(content);
    this.#note(`check of ${contents.join(', ')} ${isValid ? 'passes' : 'fails'}`);
    return isValid;
  }

  #noteRequest(how: string): void {
    const { disk } = this;
    const files = formatFiles(disk);
    this.#note(`is asked to load ${files} (${how})`);
    const unchecked = this.listUnchecked(disk).join(', ');
    check(unchecked === '', 'unchecked', () => `${this.spec.name} is asked to load ${unchecked} unchecked`);
    check(files !== this.#requested, 'needless', () => `${this.spec.name} is asked to load ${files} again`);
    this.#requested = files;
    this.requestsMs.push(nowMs());
  }

  #load(): boolean {
    const { disk } = this;
    this.#hasLoadFailed = ![...disk.values()].every(isLoadable);
    this.#note(`${this.#hasLoadFailed ? 'rejects' : 'loads'} ${formatFiles(disk)}`);
    if (this.#hasLoadFailed) this.#requested = undefined;
    else this.loaded = disk;
    return !this.#hasLoadFailed;
  }
}
