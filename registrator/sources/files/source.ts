/**
 * Discovers the services defined in a directory of definition files, and reloads files when they change. An invalid
 * file never deregisters a service, and by default neither does an empty one.
 */

import type { Stats } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { type FSWatcher, watch } from 'chokidar';
import { type CheckContext, makeCheck } from '../../../health-checks/definition.ts';
import { ScheduledTask } from '../../../lib/async/scheduled-task.ts';
import { detectFormat } from '../../../lib/formats/detect-format.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import type { ReportedProblem } from '../../../model/fleet/node-record.ts';
import { type ConsulFile, type FileProblem, parseConsulFile } from '../../definitions/consul/config-file.ts';
import { DefinitionError } from '../../definitions/native/definition.ts';
import { withDefaultCheck } from '../../health/default-check.ts';
import { type AgentService, fullName } from '../../service/service.ts';
import type { Sink } from '../../service/sink.ts';
import type { FileDefinitions } from '../api/file-definitions.ts';
import type { Source } from '../source.ts';
import { type Dialect, inferDefaultDialect } from './dialect.ts';
import {
  DEFINITION_SUFFIXES,
  type Definitions,
  EMPTY_FILE_MESSAGE,
  isDefinitionFile,
  isEmpty,
  NO_DEFINITIONS_MESSAGE,
  parseDefinitions,
  parseNativeDefinitions,
} from './format.ts';
import { buildPlaceholderFile, LastValidDefinitions, mergePreviousDefinitions } from './last-valid.ts';
import { FILES_MAX, findBrokenLink, readDefinitionText, resolveDefinitions } from './read.ts';

/**
 * Editors save in several steps, so a file is read only after it has been unchanged for this long, and its services are
 * removed only after it has been missing for this long.
 */
const SETTLE_MS = 60;
/** A file that looks incomplete is reread until it is this old, because it may still be being written. */
const INCOMPLETE_FILE_GRACE_MS = 1_000;
/** Rescan interval for changes that the watcher misses, such as on network mounts or in a directory created later. */
const RESCAN_MS = 10_000;
/** Rescan interval when there is no watcher because the user's inotify instance or watch limit has been reached. */
const RESCAN_UNWATCHED_MS = 1_000;
const RESOURCE_LIMIT_CODES = new Set<unknown>(['EMFILE', 'ENFILE', 'ENOSPC']);
const NOT_A_FILE_MESSAGE = 'not a regular file; restore the file, or delete this path to deregister its services';
const TRUNCATION_WARNING =
  'the file is empty, and may have defined services before the agent started; restore it, delete it, or set --state-dir';

export interface FileSourceOptions {
  folder: string;
  hostname: string;
  /** Returns the default address for services, or undefined if this host has no externally reachable address. */
  ip: () => string | undefined;
  tags: readonly string[];
  checks: CheckContext;
  /** The dialect to assume for ambiguous JSON files. */
  dialect?: Dialect | undefined;
  /** Whether a file that defines nothing, or a dangling link, deregisters its services. */
  allowEmpty?: boolean | undefined;
  stateDir?: string | undefined;
  /** Registers the definitions from Consul-format files. */
  consul: Pick<FileDefinitions, 'apply' | 'waitForResults' | 'invalidate'>;
}

interface KnownFile {
  /** mtime, size and inode of the last version that was read, valid or not, and the host's address at that time. */
  fingerprint: string;
  services: readonly AgentService[];
  /** The raw definition of each entry in `services`. */
  written: readonly unknown[];
  consul?: ConsulFile | undefined;
  errors: readonly string[];
  /** A warning, set if the file looks truncated and its previous services are unknown. */
  truncationWarning?: string | undefined;
  missingSinceMs: number | undefined;
}

export class FileSource implements Source {
  readonly name = 'files';
  readonly #options: FileSourceOptions;
  readonly #log: Logger;
  readonly #lastValid: Readonly<Record<Dialect, LastValidDefinitions>>;
  readonly #files = new Map<string, KnownFile>();
  #skippedFiles: ReadonlySet<string> = new Set();
  #sink: Sink | undefined;
  #watcher: FSWatcher | undefined;
  readonly #scanTask = new ScheduledTask(() => this.#scanDirectory());
  #ready = false;
  #directoryError = '';
  /** Whether the Consul files have changed since they were last applied. */
  #isDirty = true;
  #isSaved = false;
  #mergeErrors: readonly FileProblem[] = [];
  /** Resolvers for the reloads that are waiting for the next scan. */
  readonly #reloadWaiters: (() => void)[] = [];
  #rescanMs = RESCAN_MS;

  constructor(options: FileSourceOptions, log: Logger) {
    this.#options = options;
    this.#log = log;
    this.#lastValid = {
      native: new LastValidDefinitions(options.stateDir, 'native', log),
      consul: new LastValidDefinitions(options.stateDir, 'consul', log),
    };
  }

  start(sink: Sink): void {
    this.#sink = sink;
    this.#watcher = watch(this.#options.folder, { depth: 0, ignoreInitial: true, alwaysStat: false });
    this.#watcher.on('all', () => this.#scanTask.runNow());
    this.#watcher.on('error', (error) => this.#handleWatchError(error));
    this.#scanTask.runNow();
  }

  get errors(): string[] {
    return this.#listProblems(({ errors }) => errors).map(({ subject, reason }) => `${subject}: ${reason}`);
  }

  /**
   * Without a state directory, also includes files that were empty at startup, because a previous agent process may
   * have registered services from them.
   */
  get problems(): ReportedProblem[] {
    return this.#listProblems((file) =>
      file.truncationWarning === undefined ? file.errors : [file.truncationWarning],
    );
  }

  #listProblems(getReasons: (file: KnownFile) => readonly string[]): ReportedProblem[] {
    const { folder } = this.#options;
    const describe = (subject: string, reasons: readonly string[], files: readonly KnownFile[]): ReportedProblem[] => {
      if (reasons.length === 0) return [];
      const services = files
        .flatMap((file) => [...file.services, ...(file.consul?.services ?? [])])
        .map(({ name }) => name);
      return reasons.map((reason) => ({ subject, reason, services }));
    };
    return [
      ...(this.#directoryError === '' ? [] : describe(folder, [this.#directoryError], [...this.#files.values()])),
      ...[...this.#files].flatMap(([name, file]) => describe(join(folder, name), getReasons(file), [file])),
      ...this.#mergeErrors.flatMap(({ file, reason }) =>
        describe(file, [reason], [this.#files.get(basename(file)) ?? []].flat()),
      ),
    ];
  }

  reload(): Promise<void> {
    const reloaded = new Promise<void>((resolve) => this.#reloadWaiters.push(resolve));
    this.#scanTask.runNow();
    return reloaded;
  }

  readdress(): void {
    this.#scanTask.runNow();
  }

  #handleWatchError(error: unknown): void {
    const fields = { folder: this.#options.folder, reason: toErrorMessage(error) };
    if (!RESOURCE_LIMIT_CODES.has((error as NodeJS.ErrnoException).code)) {
      this.#log.warn(
        fields,
        `error watching service files; changes may take up to ${RESCAN_MS / 1_000} s to be detected`,
      );
    } else if (this.#rescanMs === RESCAN_MS) {
      this.#rescanMs = RESCAN_UNWATCHED_MS;
      this.#log.warn(
        fields,
        'inotify instance limit reached; polling service files every second; raise the sysctl ' +
          'fs.inotify.max_user_instances',
      );
      this.#scanTask.runIn(this.#rescanMs);
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#scanTask.close(), this.#watcher?.close()]);
  }

  async #scanDirectory(): Promise<void> {
    const reloads = this.#reloadWaiters.splice(0);
    // An explicit reload implies that the files are fully written.
    const isForced = reloads.length > 0;
    const names = await this.#list();
    if (names !== undefined) await this.#read(names, isForced);
    else if (!this.#ready) await this.#restoreDirectory();
    for (const resolve of reloads) resolve();
    this.#scanTask.runIn(this.#rescanMs);
  }

  async #read(names: readonly string[], isForced: boolean): Promise<void> {
    const startMs = Date.now();
    let settled = true;
    const ip = this.#options.ip();
    for (const name of names) settled = (await this.#scanFile(name, ip, isForced)) && settled;
    // An unread file may replace a missing one. If it was written first, its grace period ends first.
    const cutoffMs = startMs - (settled ? SETTLE_MS : INCOMPLETE_FILE_GRACE_MS);
    for (const [name, file] of this.#files) {
      if (!names.includes(name)) settled = this.#handleMissingFile(name, file, isForced, cutoffMs) && settled;
    }
    if (this.#scanTask.isClosed) return;
    // A service and its checks can be in different files, so Consul's files are applied together.
    if (!settled) return this.#scanTask.runIn(SETTLE_MS);
    if (isForced) this.#options.consul.invalidate();
    if (this.#isDirty) await this.#applyConsulFiles();
    if (!this.#isSaved) this.#isSaved = await this.#save();
    if (this.#ready) return;
    this.#ready = true;
    void this.#options.consul.waitForResults().then(() => this.#sink?.ready());
  }

  /** Registers the last valid definitions when this process has never been able to read the directory. */
  async #restoreDirectory(): Promise<void> {
    const saved = await Promise.all(Object.values(this.#lastValid).map((each) => each.listFiles()));
    for (const path of saved.flat()) {
      const name = basename(path);
      const file = this.#files.get(name) ?? createKnownFile();
      if (path !== join(this.#options.folder, name) || file.fingerprint === this.#unreadableFingerprint) continue;
      file.fingerprint = this.#unreadableFingerprint;
      this.#files.set(name, file);
      await this.#restore(path, file);
      if (this.#scanTask.isClosed) return;
      this.#sink?.set(this.#formatGroupName(name), file.services, false);
    }
    if (this.#isDirty && [...this.#files.values()].some(({ consul }) => consul)) await this.#applyConsulFiles();
  }

  /** The stamp of a file that could not be read. It matches no version of the file. */
  get #unreadableFingerprint(): string {
    return `unread/${this.#options.ip()}`;
  }

  async #applyConsulFiles(): Promise<void> {
    const { folder, consul } = this.#options;
    const files = new Map<string, ConsulFile>();
    for (const [name, file] of this.#files) if (file.consul !== undefined) files.set(join(folder, name), file.consul);
    this.#isDirty = false;
    const { errors, warnings } = await consul.apply(files);
    for (const error of errors) this.#log.error(error, 'definition skipped; any previous registration is kept');
    for (const warning of warnings) this.#log.warn(warning, 'duplicate definition');
    if (errors.length + this.#mergeErrors.length > 0)
      this.#sink?.set(this.#formatGroupName(''), [], errors.length === 0);
    this.#mergeErrors = errors;
  }

  async #save(): Promise<boolean> {
    const native = new Map<string, unknown>();
    const consul = new Map<string, unknown>();
    for (const [name, file] of this.#files) {
      const path = join(this.#options.folder, name);
      const { services = [], checks = [] } = file.consul ?? {};
      if (file.written.length > 0) native.set(path, file.written);
      if (services.length + checks.length > 0) consul.set(path, { services, checks });
    }
    const saved = await Promise.all([this.#lastValid.native.save(native), this.#lastValid.consul.save(consul)]);
    return saved.every(Boolean);
  }

  async #list(): Promise<string[] | undefined> {
    const { folder } = this.#options;
    try {
      const entries = await readdir(folder);
      const visible = entries.filter((name) => !name.startsWith('.'));
      const names = visible.filter(isDefinitionFile).sort();
      this.#logSkippedFiles(visible.filter((name) => !isDefinitionFile(name)));
      const excess = names.length > FILES_MAX ? `more than ${FILES_MAX} files` : '';
      this.#setDirectoryError(
        excess,
        `too many service files; loading only the first ${FILES_MAX} in name order; merge some files`,
      );
      return names.slice(0, FILES_MAX);
    } catch (error) {
      this.#setDirectoryError(
        toErrorMessage(error),
        'cannot read the service file directory; keeping the known services',
      );
      return undefined;
    }
  }

  /** Logs once for each file that is skipped because of its name. */
  #logSkippedFiles(names: readonly string[]): void {
    for (const name of names) {
      if (this.#skippedFiles.has(name)) continue;
      const file = join(this.#options.folder, name);
      this.#log.info(
        { file },
        `file skipped: service file names must end with one of ${DEFINITION_SUFFIXES.join(', ')}`,
      );
    }
    this.#skippedFiles = new Set(names);
  }

  /** Logs a directory error unless it is the same as the previous error. */
  #setDirectoryError(reason: string, message: string): void {
    if (reason === this.#directoryError) return;
    this.#directoryError = reason;
    const fields = { folder: this.#options.folder, reason: reason };
    if (reason !== '') this.#log.warn(fields, message);
  }

  /** Reads a file if it has changed. Returns false if it may be incomplete and must be read again soon. */
  async #scanFile(name: string, ip: string | undefined, isForced: boolean): Promise<boolean> {
    const path = join(this.#options.folder, name);
    const known = this.#files.get(name);
    const file = known ?? createKnownFile();
    let stats: Stats;
    try {
      stats = await stat(path);
    } catch (error) {
      const isAbsent = (error as NodeJS.ErrnoException).code === 'ENOENT';
      const target = isAbsent && !this.#options.allowEmpty ? await findBrokenLink(path) : undefined;
      if (isAbsent && target === undefined)
        return known === undefined || this.#handleMissingFile(name, known, isForced);
      const reason = `the link's target ${target} does not exist; restore it, or delete the link to deregister its services`;
      await this.#keepPreviousServices(name, file, isAbsent ? reason : toErrorMessage(error));
      return true;
    }
    if (!stats.isFile()) {
      // Docker creates a directory in place of a bind-mounted file that is missing.
      if (await this.#hadDefinitions(path, file)) await this.#keepPreviousServices(name, file, NOT_A_FILE_MESSAGE);
      return true;
    }
    const stamp = `${stats.mtimeMs}/${stats.size}/${stats.ino}/${ip}`;
    file.missingSinceMs = undefined;
    if (file.fingerprint === stamp && !isForced) return true;
    // Round down to whole milliseconds, like the clock. Otherwise a file written in this millisecond would seem to be
    // from the future, and its age would be unknown.
    const ageMs = isForced ? Number.POSITIVE_INFINITY : Date.now() - Math.floor(Math.max(stats.mtimeMs, stats.ctimeMs));
    if (ageMs >= 0 && ageMs < SETTLE_MS) return false;
    this.#files.set(name, file);
    const mayGrow = ageMs >= 0 && ageMs < INCOMPLETE_FILE_GRACE_MS;
    let text = '';
    try {
      text = await readDefinitionText(path);
      if (mayGrow && (isEmpty(text) || lacksFinalNewline(name, text))) return false;
      const found = parseDefinitions(name, text, this.#options.dialect ?? inferDefaultDialect(this.#options.folder));
      if (mayGrow && (found.errors.length > 0 || (countDefinitions(found) === 0 && countDefinitions(file) > 0)))
        return false;
      if (found.errors.length > 0) await this.#restore(path, file);
      const isCleared = found.isCleared || this.#options.allowEmpty;
      const isBlank = countDefinitions(found) + found.errors.length === 0 && !isCleared;
      const reason = isEmpty(text) ? EMPTY_FILE_MESSAGE : NO_DEFINITIONS_MESSAGE;
      if (isBlank && (await this.#hadDefinitions(path, file))) throw new DefinitionError(reason);
      if (!this.#scanTask.isClosed) this.#adopt(name, file, found);
      // A Consul file may legitimately contain only settings.
      const looksTruncated = isBlank && (isEmpty(text) || found.consul === undefined);
      if (looksTruncated) this.#log.warn({ file: path }, 'service file is empty');
      const hasUnknownPast =
        this.#options.stateDir === undefined && (!this.#ready || file.truncationWarning !== undefined);
      file.truncationWarning = looksTruncated && hasUnknownPast ? TRUNCATION_WARNING : undefined;
      file.fingerprint = stamp;
    } catch (error) {
      if (mayGrow) return false;
      await this.#keepPreviousServices(name, file, toErrorMessage(error), text);
      if (!isSystemError(error)) file.fingerprint = stamp;
    }
    return true;
  }

  /** Keeps the previous services of an unusable file, and makes the next scan reread it. */
  async #keepPreviousServices(name: string, file: KnownFile, reason: string, text = ''): Promise<void> {
    const path = join(this.#options.folder, name);
    const isRepeated = file.fingerprint === this.#unreadableFingerprint && file.errors[0] === reason;
    this.#files.set(name, file);
    file.fingerprint = this.#unreadableFingerprint;
    file.missingSinceMs = undefined;
    if (isRepeated) return;
    await this.#restore(path, file);
    file.consul ??= buildPlaceholderFile(text);
    this.#isDirty ||= file.consul !== undefined;
    file.errors = [reason];
    file.truncationWarning = undefined;
    this.#log.error(
      { file: path, reason, kept: countDefinitions(file) },
      'invalid service file; keeping its existing registrations',
    );
    if (!this.#scanTask.isClosed) this.#sink?.set(this.#formatGroupName(name), file.services, false);
  }

  async #hadDefinitions(path: string, file: KnownFile): Promise<boolean> {
    await this.#restore(path, file);
    return countDefinitions(file) + file.written.length > 0;
  }

  /** Restores a file's last valid definitions, which may come from a previous agent process. */
  async #restore(path: string, file: KnownFile): Promise<void> {
    if (file.consul === undefined && file.written.length === 0) {
      const [native, consul] = await Promise.all([this.#lastValid.native.get(path), this.#lastValid.consul.get(path)]);
      if (Array.isArray(native)) file.written = native;
      if (consul !== undefined) file.consul = parseConsulFile(consul).consul;
    }
    try {
      const found = parseNativeDefinitions([file.written]);
      file.services = this.#resolve(found, path);
      file.written = found.written;
    } catch (error) {
      // Keep the definitions, because the host may simply not have an address yet.
      if (!(error instanceof DefinitionError)) throw error;
    }
  }

  /** Removes the services of a missing file. Returns false while the file may still be replaced. */
  #handleMissingFile(name: string, file: KnownFile, isForced: boolean, cutoffMs = Date.now() - SETTLE_MS): boolean {
    file.missingSinceMs ??= Date.now();
    if (!isForced && file.missingSinceMs > cutoffMs) return false;
    this.#files.delete(name);
    this.#isSaved = false;
    this.#isDirty ||= file.consul !== undefined;
    this.#sink?.set(this.#formatGroupName(name), []);
    this.#log.info({ file: join(this.#options.folder, name) }, 'service file removed');
    return true;
  }

  #formatGroupName(name: string): string {
    return `file:${join(this.#options.folder, name)}`;
  }

  #resolve({ services: definitions }: Definitions, path: string): AgentService[] {
    const { hostname, tags, ip: ownAddress } = this.#options;
    return resolveDefinitions(definitions, path, { hostname, tags, ownAddress }).map((service, at) => {
      const checks = (definitions[at]!.check ?? []).map((check) => makeCheck(check, service, this.#options.checks));
      return checks.length === 0 ? withDefaultCheck(service, this.#options.checks) : { ...service, checks };
    });
  }

  /** Replaces a file's services. If the file has errors, its previously defined services are kept. */
  #adopt(name: string, file: KnownFile, found: Definitions): void {
    const path = join(this.#options.folder, name);
    const { consul, errors, warnings } = found;
    const services = this.#resolve(found, path);
    this.#isDirty ||= (consul ?? file.consul) !== undefined;
    file.consul = errors.length === 0 ? consul : mergePreviousDefinitions(file.consul, consul);
    file.errors = errors;
    for (const reason of warnings) this.#log.warn({ file: path, reason }, 'part of a service file has no effect');
    const defined = new Set(services.map(fullName));
    const isKept = file.services.map((old) => errors.length > 0 && !defined.has(fullName(old)));
    const kept = file.services.filter((_, at) => isKept[at]);
    file.written = [...found.written, ...file.written.filter((_, at) => isKept[at])];
    this.#isSaved = false;
    file.services = [...services, ...kept];
    this.#sink?.set(this.#formatGroupName(name), file.services, errors.length === 0);
    for (const reason of errors)
      this.#log.error({ file: path, reason }, 'invalid service skipped; the other services in the file are registered');
    for (const { name: service, id } of kept) {
      this.#log.warn(
        { file: path, name: service, id },
        'keeping a previous registration until the file is valid again',
      );
    }
    this.#log.info(
      { file: path, format: consul ? 'consul' : 'native', services: (file.consul ?? file).services.length },
      'service file loaded',
    );
  }
}

const createKnownFile = (): KnownFile => ({
  fingerprint: '',
  services: [],
  written: [],
  errors: [],
  missingSinceMs: undefined,
});

/** System errors such as EMFILE or EACCES can clear up without the file changing. */
const isSystemError = (error: unknown): boolean => error instanceof Error && 'syscall' in error;

function countDefinitions({ services, consul }: KnownFile | Definitions): number {
  return services.length + (consul === undefined ? 0 : consul.services.length + consul.checks.length);
}

/** TOML and YAML have no terminator, so a file without a trailing newline may be incomplete. */
function lacksFinalNewline(name: string, text: string): boolean {
  return text !== '' && !text.endsWith('\n') && ['toml', 'yaml'].includes(detectFormat(name) ?? '');
}
