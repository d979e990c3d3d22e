/** A service that reads every file in its directory, and the commands that check, reload and probe it. */
import type { Prng } from '../../../../core/util/prng.ts';
import { check } from '../../cluster/violation.ts';
import { listFiles, readText } from '../platform/files.ts';
import { nowMs, scheduleKernelTask } from '../platform/scheduler.ts';
import {
  isChild,
  isLoadable,
  listItemFiles,
  passesCheck,
  type ResourceSpec,
  reportsFailures,
  type ServiceSpec,
  SINGLE_ITEM,
} from './layout.ts';
import { SimulatedProgram } from './program.ts';
import { RetryChecker } from './retry-checker.ts';

/** File contents by name. */
export type Files = ReadonlyMap<string, string>;
export type CommandFault = 'slow' | 'failing' | 'hanging';

/** The manual asks for a confirmation if a service takes longer than 2 s to read its files. */
const READ_DELAY_MS_MAX = 1_000;
/** An edited resource repeats the reload that was running, which can take this long with its rollback. */
const REPEAT_MS_MAX = 150_000;
const START_INTERVAL_MS = 2_000;
const CRASH_RESTART_MS_MAX = 60_000;
const DURATION_MS_MAX = { normal: 300, slow: 8_000 };

export const formatFiles = (files: Files | undefined): string =>
  files === undefined ? 'nothing' : `[${[...files].map(([name, content]) => `${name}: ${content}`).join(', ')}]`;

export class Service {
  readonly spec: ServiceSpec;
  readonly directory: string;
  readonly resources: readonly ResourceSpec[];
  /** Undefined while the service is down. */
  loaded: Files | undefined;
  lastLoaded: Files = new Map();
  /** The values and templates that the running service has rejected, as far as the renderer can know and may roll back. */
  readonly rejected = new Set<string>();
  /** When the service last died of a file. */
  diedMs = Number.NEGATIVE_INFINITY;
  /** When a child that had loaded its files last exited. */
  exitedMs = 0;
  fault: CommandFault | undefined;
  /** When the renderer asked for each load. */
  readonly requestsMs: number[] = [];
  readonly #prng: Prng;
  readonly #note: (text: string) => void;
  readonly #checkedContents = new Set<string>();
  readonly #retries = new RetryChecker();
  /** Values that no longer let the service start, like an expired password. */
  readonly #obsoleteValues = new Set<string>();
  #child: SimulatedProgram | undefined;
  /** The files that the service last died of. */
  #fatalFiles: string | undefined;
  /** False if the renderer that made the last request has exited. */
  #isObserved = true;
  #pendingLoads = 0;
  #hasLoadFailed = false;
  #hasCommandFailed = false;
  /** The files of the last request, while the renderer has no reason to doubt that it succeeded. */
  #requested: string | undefined;
  /** When the renderer last asked to load new content of each resource. */
  readonly #changedMs = new Map<ResourceSpec, number>();
  readonly #requestedContents = new Set<string>();
  #editedMs = Number.NEGATIVE_INFINITY;
  /** How many resources may still have to confirm the files that an earlier renderer left. */
  #unconfirmedCount = 0;
  /** The files that a killed renderer wrote for a rollout and the service has rejected, until they are replaced. */
  readonly #abandoned = new Map<string, string>();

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

  /** Whether a service that the renderer does not supervise is down. */
  get isStopped(): boolean {
    return !isChild(this.spec) && this.loaded === undefined;
  }

  /** After `delayMs`, the service manager keeps trying to start the service. It cannot start with `obsoleteValues`. */
  stop(delayMs: number, obsoleteValues: readonly string[] = []): void {
    for (const value of obsoleteValues) this.#obsoleteValues.add(value);
    if (this.isStopped) return;
    this.#note('stops');
    this.loaded = undefined;
    this.#requested = undefined;
    this.#retries.reset();
    const start = (): void => {
      const { disk } = this;
      const isUsable = (text: string) => isLoadable(text) && !this.#obsoleteValues.has(text.split(' ')[1]!);
      if (this.listUnchecked(disk).length === 0 && [...disk.values()].every(isUsable)) this.#load();
      else scheduleKernelTask(START_INTERVAL_MS, start);
    };
    scheduleKernelTask(delayMs, start);
  }

  /** Called when the renderer may have missed the outcome of a reload. */
  forgetRejections(): void {
    this.rejected.clear();
  }

  isBlamedForDeath(file: string): boolean {
    return readText(`${this.directory}/.${file}.roster-rejected`)?.includes('"hasDied":true') === true;
  }

  get hasRejectionMarker(): boolean {
    return listFiles(this.directory).some((name) => name.endsWith('-rejected'));
  }

  /** Whether the renderer has a reload to finish. */
  get isPending(): boolean {
    return listFiles(this.directory).some((name) => name.endsWith('-pending'));
  }

  findResource(file: string): ResourceSpec {
    return this.resources.find(({ name }) => file.startsWith(`${name}.`))!;
  }

  /** Includes the files of a resource that has been replaced only in part. */
  listUnchecked(files: Files): string[] {
    const readValue = (file: string) => files.get(file)?.split(' ')[1];
    const isUnchecked = ([file, content]: [string, string]) => {
      const resource = this.findResource(file);
      const isTorn =
        resource.shape === 'together' && new Set(listItemFiles(resource, SINGLE_ITEM).map(readValue)).size > 1;
      return isTorn || (resource.check !== 'none' && !this.#checkedContents.has(content));
    };
    return [...files].filter(isUnchecked).map(([file]) => file);
  }

  /** A service can restart at any time, so a change that is reverted before its reload still needs one. */
  observeDisk(): void {
    for (const [file, text] of this.#abandoned) if (this.disk.get(file) !== text) this.#abandoned.delete(file);
    if (this.#requested === undefined) return;
    const { disk } = this;
    if (formatFiles(disk) !== this.#requested && this.listUnchecked(disk).length === 0) this.#requested = undefined;
  }

  crash(): void {
    this.#child?.after(0, () => {
      this.#note('crashes');
      this.#requested = undefined;
      this.#child?.exit(false);
    });
  }

  noteNewContent(): void {
    this.#retries.noteNewContent();
    this.#fatalFiles = undefined;
  }

  /** Exception: a file is no longer kept apart once its check or write has failed. */
  noteFailedWrite(): void {
    this.#abandoned.clear();
    this.#retries.reset();
  }

  noteResourceEdit(): void {
    this.#editedMs = nowMs();
    // Exception: while a resource is being replaced, its minimum interval does not delay another one's reload.
    this.#changedMs.clear();
    this.#retries.reset();
    if (this.isPending) this.forgetRejections();
  }

  /** A child exits with the renderer, as it does under systemd or in a container. */
  noteRendererExit(): void {
    this.#requested = undefined;
    this.#changedMs.clear();
    // Exception: a resource that waits for its turn confirms its files late, possibly after another one's reload.
    if (this.spec.confirmation !== 'none')
      this.#unconfirmedCount = this.resources.filter(({ takesTurns }) => takesTurns).length;
    this.#retries.noteRendererExit(!this.isPending);
    if (this.isPending) this.forgetRejections();
    this.#isObserved = false;
    this.#child = undefined;
    if (isChild(this.spec)) this.loaded = undefined;
    else
      for (const [file, text] of this.disk)
        if (this.findResource(file).takesTurns && !isLoadable(text) && this.lastLoaded.has(file))
          this.#abandoned.set(file, text);
  }

  /** Starts one of the commands in layout.ts. */
  spawn(verb: string, argument: string): SimulatedProgram {
    const program = new SimulatedProgram();
    if (verb === 'run') this.#runAsChild(program);
    else {
      const { fault, disk } = this;
      const durationMs = 1 + this.#prng.int(fault === 'slow' ? DURATION_MS_MAX.slow : DURATION_MS_MAX.normal);
      if (verb === 'command' || verb === 'signal') this.#noteRequest(verb);
      program.onExit = (isOk) => {
        if (fault !== undefined) this.#retries.reset();
        if (!verb.startsWith('check')) this.#hasCommandFailed = !isOk;
        if (!isOk && !verb.startsWith('check') && (fault !== undefined || !this.isLoading)) this.#requested = undefined;
      };
      if (fault !== 'hanging')
        program.after(durationMs, () => program.exit(fault !== 'failing' && this.#execute(verb, argument, disk)));
    }
    return program;
  }

  /** `files` were on disk when the command started. */
  #execute(verb: string, argument: string, files: Files): boolean {
    switch (verb) {
      case 'check':
        return this.#check([readText(argument)!]);
      case 'check-in-place':
        // Like `nginx -t`, it also reads the files of other resources.
        return this.#check(
          [...files].flatMap(([file, text]) => (this.findResource(file).check === 'top-level' ? text : [])),
        );
      case 'probe':
        return this.loaded !== undefined && !this.isLoading && !this.#hasLoadFailed;
      case 'signal':
        if (this.isStopped) return false;
        this.#loadLater(() => {
          if (this.isStopped) return;
          const invalid = [...this.disk].find(
            ([file, text]) => this.findResource(file).check !== 'none' && !passesCheck(text),
          );
          check(invalid === undefined, 'unchecked', () => `${this.spec.name} reads ${invalid![0]} during its check`);
          this.#load();
        });
        return true;
      default:
        return !this.isStopped && this.#load();
    }
  }

  #runAsChild(program: SimulatedProgram): void {
    this.#noteRequest('start');
    this.#child = program;
    program.onExit = () => {
      if (this.loaded !== undefined) this.exitedMs = nowMs();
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
    const abandoned = [...this.#abandoned].find(([file, text]) => disk.get(file) === text)?.[0];
    check(abandoned === undefined, 'abandoned', () => `${this.spec.name} is asked to load ${abandoned} after its turn`);
    const isRepeat = files === this.#requested && nowMs() - this.#editedMs > REPEAT_MS_MAX;
    if (isRepeat)
      check(this.#unconfirmedCount-- > 0, 'needless', () => `${this.spec.name} is asked to load ${files} again`);
    // Exception: a retry can reach a child that has just been restarted with files that it is about to reject.
    this.#requested = isChild(this.spec) && ![...disk.values()].every(isLoadable) ? undefined : files;
    this.#isObserved = true;
    this.requestsMs.push(nowMs());
    // A child also loads its files when it is restarted after a crash.
    if (isChild(this.spec)) return;
    if (!this.isStopped) this.#checkRetry(disk);
    this.#checkInterval(disk);
  }

  #checkRetry(disk: Files): void {
    const changes = new Map([...disk].filter(([file, text]) => this.loaded!.get(file) !== text));
    const hasNewContent = [...changes.values()].some((text) => !this.#requestedContents.has(text));
    // Exception: a rollout retries nothing, and a file without `rollback` stays in place.
    const resources = [...changes.keys()].map((file) => this.findResource(file));
    if (resources.some(({ takesTurns, rollback }) => takesTurns || !rollback)) this.#retries.reset();
    else this.#retries.noteRequest(changes, hasNewContent);
  }

  #checkInterval(disk: Files): void {
    // A rollback is not delayed.
    const changed = [...disk].filter(([, text]) => !this.#requestedContents.has(text) && !this.#hasCommandFailed);
    for (const resource of new Set(changed.map(([file]) => this.findResource(file)))) {
      const elapsedMs = nowMs() - (this.#changedMs.get(resource) ?? Number.NEGATIVE_INFINITY);
      check(
        elapsedMs >= resource.minReloadSeconds * 1_000 - 1,
        'interval',
        () => `${resource.name} is reloaded again after ${elapsedMs} ms`,
      );
      this.#changedMs.set(resource, nowMs());
    }
    for (const text of disk.values()) this.#requestedContents.add(text);
  }

  #load(): boolean {
    const { disk } = this;
    this.#hasLoadFailed = ![...disk.values()].every(isLoadable);
    this.#note(`${this.#hasLoadFailed ? 'rejects' : 'loads'} ${formatFiles(disk)}`);
    if (this.#hasLoadFailed || formatFiles(disk) !== this.#requested) this.#requested = undefined;
    if (this.#hasLoadFailed) this.#reject(disk);
    else this.loaded = this.lastLoaded = disk;
    return !this.#hasLoadFailed;
  }

  #reject(disk: Files): void {
    const changes = [...disk].filter(([file, text]) => this.lastLoaded.get(file) !== text);
    // Exception: a file without `rollback` can fail the rollback too, and a rollout decides by itself.
    const isRestored = this.resources.every(({ rollback, takesTurns }) => rollback && !takesTurns);
    const culprits = changes.flatMap(([, text]) => text.split(' ')).filter((part) => !isLoadable(part));
    const isKnown = culprits.every((part) => this.rejected.has(part));
    if (isRestored && this.#isObserved && reportsFailures(this.spec))
      for (const part of culprits) this.rejected.add(part);
    if (!this.spec.isFragile) return;
    this.diedMs = nowMs();
    const files = formatFiles(disk);
    check(!isKnown || files !== this.#fatalFiles, 'fatal', () => `${this.spec.name} dies of ${files} again`);
    this.#fatalFiles = changes.length === 1 ? files : undefined;
    this.stop(this.#prng.int(CRASH_RESTART_MS_MAX));
  }
}
