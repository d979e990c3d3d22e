/**
 * Loads and watches the confd directory: resources in `conf.d/` (`*.toml` at any depth) and templates in `templates/`.
 * An invalid file does not affect other files.
 */
import { existsSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type FSWatcher, watch } from 'chokidar';
import { decodeText } from '../../lib/files/decode-text.ts';
import { readWholeFile } from '../../lib/files/file-operations.ts';
import { isMountInternal, SETTLE_MS, waitUntilSettled } from '../../lib/files/settled.ts';
import { detectFormat } from '../../lib/formats/detect-format.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import type { PrefixMode } from '../keys/scope.ts';
import type { Standalone } from '../proxies/common/settings.ts';
import { INCLUDE_DIR_NAME, RESOURCE_NAME } from '../proxies/common/setup.ts';
import { createFlagResource, type TemplateFlag } from './template-flag.ts';
import { parseResources, type Resource, ResourceError } from './template-resource.ts';

/** The resource of `roster confd --proxy`. */
export interface ProxyFlag {
  readonly text: string;
  readonly standalone: Standalone;
}

export interface ConfDirSettings {
  /** Undefined if all resources come from `templates`. */
  confDir: string | undefined;
  templates?: readonly TemplateFlag[] | undefined;
  /** Takes the place of `conf.d/`. */
  proxy?: ProxyFlag | undefined;
  prefix: string;
  prefixMode: PrefixMode;
  /** Set if the files have been loaded before, in which case a file being modified may be half-written. */
  isRunning?: boolean;
  /** Set if nothing will be written. */
  preview?: boolean;
  /** Set if keys come from the environment. */
  environment?: NodeJS.ProcessEnv | undefined;
  /** By path: the text that stands in for a resource file while that file is invalid. */
  lastValid?: ReadonlyMap<string, string> | undefined;
}

export function resolveResourceDir(confDir: string): string {
  return join(confDir, 'conf.d');
}

/** Without a confd directory, partials and included files are relative to the working directory. */
export function resolveTemplateDir(confDir: string | undefined): string {
  return confDir === undefined ? '.' : join(confDir, 'templates');
}

export interface LoadedResources {
  resources: Resource[];
  errors: ResourceError[];
  /** By path: the text of each valid resource file. */
  texts: Map<string, string>;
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

function parseProxyFlag({ text, standalone }: ProxyFlag, settings: ConfDirSettings): Resource[] {
  const file = join(resolveResourceDir(settings.confDir ?? ''), RESOURCE_NAME);
  const templateDir = resolveTemplateDir(standalone.defaultConfDir ?? settings.confDir);
  return parseResources(file, text, { ...settings, templateDir, standalone });
}

/** Returns the `--template` resources, then the files in name order. Rejects only if `conf.d` itself cannot be read. */
export async function loadResources(settings: ConfDirSettings): Promise<LoadedResources> {
  const { confDir, templates: flags = [] } = settings;
  const resources = flags.map((flag) => createFlagResource(flag, settings));
  if (settings.proxy !== undefined) resources.push(...parseProxyFlag(settings.proxy, settings));
  const texts = new Map<string, string>();
  if (confDir === undefined || settings.proxy !== undefined) return { resources, errors: [], texts, warnings: [] };
  const directory = resolveResourceDir(confDir);
  const all = await listDirectory(directory);
  const names = all.filter((name) => detectFormat(name) === 'toml' && !isMountInternal(name));
  const errors: ResourceError[] = [];
  const targets = new Map(flags.map(({ dest }) => [dest, '--template']));
  const addResources = (file: string, text: string): void => {
    const found = parseResources(file, text, {
      templateDir: resolveTemplateDir(confDir),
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
  };
  for await (const { file, read } of readAhead(
    names.map((name) => join(directory, name)),
    settings.isRunning,
  )) {
    try {
      if (read.status === 'rejected') throw read.reason;
      const text = decodeText(read.value);
      addResources(file, text);
      texts.set(file, text);
    } catch (error) {
      errors.push(error instanceof ResourceError ? error : new ResourceError(file, toErrorMessage(error)));
    }
  }
  // These come last, so that they never take a destination from a valid file.
  for (const { file } of errors) {
    const text = settings.lastValid?.get(file);
    try {
      if (text !== undefined) addResources(file, text);
    } catch {
      // The file's own error is reported.
    }
  }
  const warnings = await findSkippedFiles(directory, all);
  if (resources.length === 0 && errors.length === 0)
    warnings.push({ file: directory, message: 'no template resources found; nothing to render' });
  return { resources, errors, texts, warnings };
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

/**
 * Watches both directories and the `--template` files until closed. Uses inotify, or polls every second if inotify
 * instances are exhausted.
 */
export async function watchDirectories(
  { confDir, proxy, templates: flags = [] }: Pick<ConfDirSettings, 'confDir' | 'proxy' | 'templates'>,
  events: DirectoryEvents,
  log: Logger,
): Promise<{ close(): Promise<void> }> {
  const root = confDir ?? proxy?.standalone.defaultConfDir;
  const templates = resolveTemplateDir(root);
  const directories = [
    confDir === undefined ? [] : resolveResourceDir(confDir),
    root === undefined ? [] : templates,
  ].flat();
  const files = new Set(flags.map(({ src }) => src));
  // Without a path, the watcher would never become ready.
  if (directories.length + files.size === 0) return { close: async () => {} };
  let usePolling = false;
  let isWatched = root === undefined || existsSync(root);
  const open = async (): Promise<FSWatcher> => {
    const watcher = watch([...directories, ...files], {
      ignoreInitial: true,
      usePolling,
      pollingInterval: POLL_INTERVAL_MS,
      awaitWriteFinish: { stabilityThreshold: SETTLE_MS, pollInterval: SETTLE_MS / 3 },
    });
    watcher.on('all', (_event, path) => {
      if (files.has(path) || path === templates || path.startsWith(`${templates}/`)) events.onTemplate(path);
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
  for (let awaited: typeof current | undefined; awaited !== current;) {
    awaited = current;
    await awaited;
  }
  // The watcher does not notice a directory that is created together with its parent.
  const poller = setInterval(() => {
    if (isWatched || !existsSync(templates)) return;
    isWatched = true;
    current = current.then((old) => old.close()).then(open);
    void current.then(() => events.onTemplate(join(templates, INCLUDE_DIR_NAME)));
  }, POLL_INTERVAL_MS).unref();
  return {
    async close() {
      clearInterval(poller);
      await (await current).close();
    },
  };
}
