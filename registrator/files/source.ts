/**
 * Reports the services defined in one directory of TOML, YAML and JSON files, and reads the files again when they
 * change. A mistake in a file never removes a registered service.
 */
import type { Stats } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type FSWatcher, watch } from 'chokidar';
import { decodeText } from '../../core/util/decode-text.ts';
import { formatOf, SUFFIXES } from '../../lib/formats/format-of.ts';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import { type CheckContext, makeCheck } from '../health/definition.ts';
import type { Service } from '../service.ts';
import type { Sink, Source } from '../source.ts';
import { serviceOf } from './defined-service.ts';
import { DefinitionError, type ServiceDefinition } from './definition.ts';
import { parseDefinitions } from './format.ts';

/** Limit on the size of a definition file. */
export const FILE_BYTES_MAX = 1024 * 1024;
/** Limit on the definition files in the directory. The first ones in name order are read. */
export const FILES_MAX = 1_000;
/**
 * Editors write in steps, so a file is read only when it is this old, and its services are removed only when it has
 * been missing for this long.
 */
const SETTLE_MS = 60;
/** A file that looks incomplete is read again until it is this old, because its writer may not have finished. */
const UNFINISHED_MS = 1_000;
/** Interval of scans that find changes without the watcher (network mounts, a directory that is created later). */
const RESCAN_MS = 10_000;
/** Interval of scans without a watcher, if the user's limit on inotify instances or watches is reached. */
const RESCAN_ALONE_MS = 1_000;
const EXHAUSTED = new Set<unknown>(['EMFILE', 'ENFILE', 'ENOSPC']);

export interface FileSourceOptions {
  folder: string;
  hostname: string;
  /** Returns the address of services that define none; undefined if this host has no address that others can reach. */
  ip: () => string | undefined;
  tags: readonly string[];
  checks: CheckContext;
}

interface KnownFile {
  /** mtime, size and inode of the last version that was read, valid or not. */
  stamp: string;
  services: readonly Service[];
  goneSinceMs: number | undefined;
}

export class FileSource implements Source {
  readonly name = 'files';
  readonly #options: FileSourceOptions;
  readonly #log: Logger;
  readonly #files = new Map<string, KnownFile>();
  #leftAlone: ReadonlySet<string> = new Set();
  #sink: Sink | undefined;
  #watcher: FSWatcher | undefined;
  #timer: NodeJS.Timeout | undefined;
  #timerDueMs = Number.POSITIVE_INFINITY;
  #scanning: Promise<void> | undefined;
  #again = false;
  #closed = false;
  #ready = false;
  #trouble = '';
  #rescanMs = RESCAN_MS;

  constructor(options: FileSourceOptions, log: Logger) {
    this.#options = options;
    this.#log = log;
  }

  start(sink: Sink): void {
    this.#sink = sink;
    this.#watcher = watch(this.#options.folder, { depth: 0, ignoreInitial: true, alwaysStat: false });
    this.#watcher.on('all', () => this.#scan());
    this.#watcher.on('error', (error) => this.#unwatched(error));
    this.#scan();
  }

  #unwatched(error: unknown): void {
    const fields = { folder: this.#options.folder, reason: messageOf(error) };
    if (!EXHAUSTED.has((error as NodeJS.ErrnoException).code)) {
      this.#log.warn(
        fields,
        `error watching service files; changes may take up to ${RESCAN_MS / 1_000} s to be detected`,
      );
    } else if (this.#rescanMs === RESCAN_MS) {
      this.#rescanMs = RESCAN_ALONE_MS;
      this.#log.warn(
        fields,
        'inotify instance limit reached; polling service files every second; raise the sysctl ' +
          'fs.inotify.max_user_instances',
      );
      this.#scanIn(this.#rescanMs);
    }
  }

  async close(): Promise<void> {
    this.#closed = true;
    clearTimeout(this.#timer);
    await this.#watcher?.close();
    await this.#scanning;
  }

  #scan(): void {
    if (this.#closed) return;
    if (this.#scanning !== undefined) {
      this.#again = true;
      return;
    }
    this.#scanning = this.#scanFolder().finally(() => {
      this.#scanning = undefined;
      if (this.#again) {
        this.#again = false;
        this.#scan();
      } else this.#scanIn(this.#rescanMs);
    });
  }

  #scanIn(ms: number): void {
    if (this.#closed) return;
    const dueMs = Date.now() + ms;
    if (this.#timer !== undefined && this.#timerDueMs <= dueMs) return;
    clearTimeout(this.#timer);
    this.#timerDueMs = dueMs;
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      this.#scan();
    }, ms);
  }

  async #scanFolder(): Promise<void> {
    const names = await this.#list();
    if (names === undefined) return;
    let settled = true;
    for (const name of names) settled = (await this.#look(name)) && settled;
    for (const [name, file] of this.#files) if (!names.includes(name)) settled = this.#missing(name, file) && settled;
    if (this.#closed) return;
    if (!settled) this.#scanIn(SETTLE_MS);
    else if (!this.#ready) {
      this.#ready = true;
      this.#sink?.ready();
    }
  }

  async #list(): Promise<string[] | undefined> {
    const { folder } = this.#options;
    try {
      const entries = await readdir(folder);
      const visible = entries.filter((name) => !name.startsWith('.'));
      const names = visible.filter((name) => formatOf(name) !== undefined).sort();
      this.#sayLeftAlone(visible.filter((name) => formatOf(name) === undefined));
      const excess = names.length > FILES_MAX ? `more than ${FILES_MAX} files` : '';
      this.#say(excess, `too many service files; loading only the first ${FILES_MAX} in name order; merge some files`);
      return names.slice(0, FILES_MAX);
    } catch (error) {
      this.#say(messageOf(error), 'cannot read the service file directory; keeping the known services');
      return undefined;
    }
  }

  /** Logs once for each file that is skipped because of its name. */
  #sayLeftAlone(names: readonly string[]): void {
    for (const name of names) {
      if (this.#leftAlone.has(name)) continue;
      const file = join(this.#options.folder, name);
      this.#log.info({ file }, `file skipped: service file names must end with one of ${SUFFIXES.join(', ')}`);
    }
    this.#leftAlone = new Set(names);
  }

  /** Logs a problem with the directory once, until it changes. */
  #say(trouble: string, message: string): void {
    if (trouble === this.#trouble) return;
    this.#trouble = trouble;
    const fields = { folder: this.#options.folder, reason: trouble };
    if (trouble !== '') this.#log.warn(fields, message);
  }

  /** Reads a file if it has changed. Returns false if it may be incomplete and must be read again soon. */
  async #look(name: string): Promise<boolean> {
    const path = join(this.#options.folder, name);
    let stats: Stats;
    try {
      stats = await stat(path);
    } catch {
      return true; // Removed since the listing: the next scan handles it.
    }
    if (!stats.isFile()) return true;
    const stamp = `${stats.mtimeMs}/${stats.size}/${stats.ino}`;
    const known = this.#files.get(name);
    if (known !== undefined) known.goneSinceMs = undefined;
    if (known?.stamp === stamp) return true;
    // Round down to whole milliseconds, like the clock. Otherwise a file written in this millisecond would seem to be
    // from the future, and its age would be unknown.
    const ageMs = Date.now() - Math.floor(Math.max(stats.mtimeMs, stats.ctimeMs));
    if (ageMs >= 0 && ageMs < SETTLE_MS) return false;
    const file = known ?? { stamp: '', services: [], goneSinceMs: undefined };
    this.#files.set(name, file);
    const mayGrow = ageMs >= 0 && ageMs < UNFINISHED_MS;
    try {
      if (stats.size > FILE_BYTES_MAX)
        throw new DefinitionError(`the file exceeds the limit of ${FILE_BYTES_MAX} bytes; split the file`);
      const text = decodeText(await readFile(path));
      if (mayGrow && looksCutOff(name, text)) return false;
      const { services: definitions, faults } = parseDefinitions(name, text);
      if (mayGrow && (faults.length > 0 || (definitions.length === 0 && file.services.length > 0))) return false;
      const services = this.#resolve(definitions, path);
      if (!this.#closed) this.#adopt(name, file, services, faults);
    } catch (error) {
      if (mayGrow) return false;
      const kept = file.services.length;
      this.#log.error(
        { file: path, reason: messageOf(error), kept },
        'invalid service file; keeping its existing registrations',
      );
      this.#sink?.set(this.#group(name), file.services, false);
    }
    file.stamp = stamp;
    return true;
  }

  /** Removes the services of a missing file. Returns false while the file may still be replaced. */
  #missing(name: string, file: KnownFile): boolean {
    file.goneSinceMs ??= Date.now();
    if (Date.now() - file.goneSinceMs < SETTLE_MS) return false;
    this.#files.delete(name);
    this.#sink?.set(this.#group(name), []);
    this.#log.info({ file: join(this.#options.folder, name) }, 'service file removed');
    return true;
  }

  #group(name: string): string {
    return `file:${join(this.#options.folder, name)}`;
  }

  #resolve(definitions: readonly ServiceDefinition[], path: string): Service[] {
    const { hostname, tags, ip: ownAddress } = this.#options;
    const seen = new Set<string>();
    return definitions.map((definition, i) => {
      const service = serviceOf(definition, `service[${i}]`, `file:${path}`, { hostname, tags, ownAddress });
      const { name, id } = service;
      if (seen.has(`${name}/${id}`)) {
        throw new DefinitionError(
          `service[${i}].id: duplicate ID "${id}" for service "${name}"; give each instance a unique ID`,
        );
      }
      seen.add(`${name}/${id}`);
      const checks = (definition.check ?? []).map((check) => makeCheck(check, service, this.#options.checks));
      return checks.length === 0 ? service : { ...service, checks };
    });
  }

  /** Replaces the services of a file. If the file has mistakes, services that it defined before are kept. */
  #adopt(name: string, file: KnownFile, services: readonly Service[], faults: readonly string[]): void {
    const path = join(this.#options.folder, name);
    const defined = new Set(services.map((service) => `${service.name}/${service.id}`));
    const kept = faults.length === 0 ? [] : file.services.filter((old) => !defined.has(`${old.name}/${old.id}`));
    file.services = [...services, ...kept];
    this.#sink?.set(this.#group(name), file.services, faults.length === 0);
    for (const reason of faults)
      this.#log.error({ file: path, reason }, 'invalid service skipped; the other services in the file are registered');
    for (const { name: service, id } of kept) {
      this.#log.warn(
        { file: path, name: service, id },
        'keeping a previous registration until the file is valid again',
      );
    }
    this.#log.info({ file: path, services: file.services.length }, 'service file loaded');
  }
}

/** TOML and YAML have no end mark, so a file whose last line has no line end may be incomplete. */
function looksCutOff(name: string, text: string): boolean {
  return text !== '' && !text.endsWith('\n') && formatOf(name) !== 'json';
}
