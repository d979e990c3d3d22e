/**
 * Loads and watches the confd directory: resources in `conf.d/` (`*.toml` at any depth) and templates in `templates/`.
 * An invalid file does not affect other files.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type FSWatcher, watch } from 'chokidar';
import { decodeText } from '../../core/util/decode-text.ts';
import { detectFormat } from '../../lib/formats/detect-format.ts';
import { readWholeFile } from '../../lib/host/file-calls.ts';
import { type Logger, toErrorMessage } from '../../lib/host/log.ts';
import { isMountInternal, SETTLE_MS, waitUntilSettled } from '../../lib/host/settled.ts';
import type { PrefixMode } from '../keys/scope.ts';
import { parseResources, type Resource, ResourceError } from './template-resource.ts';

export interface ConfDirSettings {
  confDir: string;
  prefix: string;
  prefixMode: PrefixMode;
  /** Set if the files have been loaded before, in which case a file being modified may be half-written. */
  isRunning?: boolean;
  /** Set if nothing will be written. */
  preview?: boolean;
  /** Set if keys come from the environment. */
  environment?: NodeJS.ProcessEnv | undefined;
}

export function resolveResourceDir(confDir: string): string {
  return join(confDir, 'conf.d');
}

export function resolveTemplateDir(confDir: string): string {
  return join(confDir, 'templates');
}

export interface LoadedResources {
  resources: Resource[];
  errors: ResourceError[];
  /** Warnings about files skipped because of their names, or about a directory with no resources. */
  warnings: DirectoryWarning[];
}

export interface DirectoryWarning {
  file: string;
  message: string;
}

const READ_CONCURRENCY = 16;

const isHidden = (name: string): boolean => name.split('/').some((part) => part.startsWith('.'));
const EDITOR_BACKUP = /(?:~|#|\.bak|\.orig|\.swp)$/;

async function findSkippedFiles(directory: string, names: readonly string[]): Promise<DirectoryWarning[]> {
  const warnings: DirectoryWarning[] = [];
  for (const name of names) {
    if (detectFormat(name) === 'toml' || isHidden(name) || EDITOR_BACKUP.test(name)) continue;
    const file = join(directory, name);
    const found = await stat(file).catch(() => undefined);
    if (found?.isFile())
      warnings.push({ file, message: 'file skipped: template resource file names must end with .toml' });
  }
  return warnings;
}

async function listDirectory(directory: string): Promise<string[]> {
  try {
    return (await readdir(directory, { recursive: true })).sort();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    throw new Error(`${toErrorMessage(error)}; set --confdir to the directory that contains conf.d`, { cause: error });
  }
}

/** Yields the files in order, reading in batches because sequential reads would mostly wait on the thread pool. */
async function* readAhead(
  files: readonly string[],
  mayBeChanging = false,
): AsyncGenerator<{ file: string; read: PromiseSettledResult<Buffer> }> {
  const readOne = async (file: string): Promise<Buffer> => {
    if (mayBeChanging) await waitUntilSettled(file);
    return readWholeFile(file);
  };
  for (let at = 0; at < files.length; at += READ_CONCURRENCY) {
    const batch = files.slice(at, at + READ_CONCURRENCY);
    const reads = await Promise.allSettled(batch.map(readOne));
    yield* reads.map((read, index) => ({ file: batch[index]!, read }));
  }
}

/** Reads all resource files in name order. Rejects only if `conf.d` itself cannot be read. */
export async function loadResources(settings: ConfDirSettings): Promise<LoadedResources> {
  const directory = resolveResourceDir(settings.confDir);
  const all = await listDirectory(directory);
  const names = all.filter((name) => detectFormat(name) === 'toml' && !isMountInternal(name));
  const resources: Resource[] = [];
  const errors: ResourceError[] = [];
  const targets = new Map<string, string>();
  for await (const { file, read } of readAhead(
    names.map((name) => join(directory, name)),
    settings.isRunning,
  )) {
    try {
      if (read.status === 'rejected') throw read.reason;
      const text = decodeText(read.value);
      const found = parseResources(file, text, {
        templateDir: resolveTemplateDir(settings.confDir),
        prefix: settings.prefix,
        prefixMode: settings.prefixMode,
        preview: settings.preview ?? false,
        environment: settings.environment,
      });
      const dests = found.flatMap(({ templates }) => templates.map(({ dest }) => dest));
      dests.forEach((dest, index) => {
        const other = dests.indexOf(dest) < index ? file : targets.get(dest);
        if (other !== undefined) {
          throw new ResourceError(file, `template.dest: ${dest} is already the destination of ${other}`);
        }
      });
      for (const dest of dests) targets.set(dest, file);
      resources.push(...found);
    } catch (error) {
      errors.push(error instanceof ResourceError ? error : new ResourceError(file, toErrorMessage(error)));
    }
  }
  const warnings = await findSkippedFiles(directory, all);
  if (resources.length === 0 && errors.length === 0)
    warnings.push({ file: directory, message: 'no template resources found; nothing to render' });
  return { resources, errors, warnings };
}

export interface DirectoryEvents {
  /** Called when anything under conf.d is added, changed or removed. */
  onResources(): void;
  /** Called when a template is added, changed or removed. */
  onTemplate(path: string): void;
}

/** Error codes for exhausted inotify instances or watches. Both are limited per user (fs.inotify.max_user_*). */
const INOTIFY_LIMIT_CODES = new Set<unknown>(['EMFILE', 'ENFILE', 'ENOSPC']);
const POLL_INTERVAL_MS = 1_000;

/** Watches both directories until closed. Uses inotify, or polls every second if inotify instances are exhausted. */
export async function watchDirectories(
  confDir: string,
  events: DirectoryEvents,
  log: Logger,
): Promise<{ close(): Promise<void> }> {
  const templates = resolveTemplateDir(confDir);
  let usePolling = false;
  const open = async (): Promise<FSWatcher> => {
    const watcher = watch([resolveResourceDir(confDir), templates], {
      ignoreInitial: true,
      usePolling: usePolling,
      interval: POLL_INTERVAL_MS,
      awaitWriteFinish: { stabilityThreshold: SETTLE_MS, pollInterval: SETTLE_MS / 3 },
    });
    watcher.on('all', (_event, path) => {
      if (path === templates || path.startsWith(`${templates}/`)) events.onTemplate(path);
      else events.onResources();
    });
    watcher.on('error', (error) => {
      if (!INOTIFY_LIMIT_CODES.has((error as NodeJS.ErrnoException).code)) {
        log.warn(
          { error: toErrorMessage(error) },
          'cannot watch the configuration directory; changes will be picked up at the next interval',
        );
      } else if (!usePolling) {
        usePolling = true;
        log.warn(
          { error: toErrorMessage(error) },
          'inotify instance limit reached; polling the configuration directory every second; raise the sysctl ' +
            'fs.inotify.max_user_instances',
        );
        current = current.then((old) => old.close()).then(open);
      }
    });
    await new Promise<void>((resolve) => watcher.once('ready', () => resolve()));
    return watcher;
  };
  let current: Promise<FSWatcher> = Promise.resolve().then(open);
  // The watcher may be replaced while it starts.
  for (let awaited: typeof current | undefined; awaited !== current; ) {
    awaited = current;
    await awaited;
  }
  return { close: async () => (await current).close() };
}
