/** Finds the error log of a running nginx master. */
import { isAbsolute, join } from 'node:path';
import type { DockerEngine } from '../../../lib/docker/engine.ts';
import { type LogTail, readFileChunk, tailFile } from '../observe/log-tail.ts';
import type { Master } from './processes.ts';

/**
 * The paths that distributions compile in. Querying `nginx -V` would mean executing a path taken from a process title.
 */
const DEFAULT_CONFIGURATION = '/etc/nginx/nginx.conf';
const DEFAULT_LOG = '/var/log/nginx/error.log';
/** Maximum number of candidate log files. */
const CANDIDATES_MAX = 8;
/** Maximum number of lines per container log request. */
const CONTAINER_LINES_MAX = 1_000;

/** Lists the error log files named on the command line and in the main configuration file. */
export async function listLogFiles(title: string): Promise<string[]> {
  const readOption = (letter: string): string | undefined => new RegExp(` -${letter} ?(\\S+)`).exec(title)?.[1];
  const resolvePath = (path: string): string => (isAbsolute(path) ? path : join(readOption('p') ?? '/', path));
  const configuration = await readFileChunk(resolvePath(readOption('c') ?? DEFAULT_CONFIGURATION), 0);
  const directives = `${title}\n${configuration}`.replace(/#.*/g, '').matchAll(/\berror_log\s+["']?([^\s;"']+)/g);
  const paths = [readOption('e') ?? DEFAULT_LOG, ...[...directives].map(([, path]) => path!)];
  return [...new Set(paths.map(resolvePath))].slice(0, CANDIDATES_MAX);
}

/** Tails only the master's own lines, because `nginx -t` and other instances may write to the same file. */
export async function tailLocalLog({ pid, title }: Master): Promise<LogTail> {
  // nginx redirects stderr to its log. Following that link may require CAP_SYS_PTRACE.
  const own = await tailFile(`/proc/${pid}/fd/2`);
  const tails = own === undefined ? await Promise.all((await listLogFiles(title)).map(tailFile)) : [own];
  return async () => {
    const lines = await Promise.all(tails.flatMap((tail) => tail?.() ?? []));
    return lines.flat().filter((line) => line.includes(`] ${pid}#`));
  };
}

/**
 * Uses the container engine's timestamps, because its clock may differ from the local clock. Some log drivers cannot be
 * read.
 */
export async function tailContainerLog(engine: DockerEngine, name: string, signal: AbortSignal): Promise<LogTail> {
  let latest: string;
  try {
    latest = (await engine.logs(name, 1, signal)).at(-1)?.time ?? '';
  } catch {
    return async () => [];
  }
  return async () => {
    const lines = await engine.logs(name, CONTAINER_LINES_MAX, signal).catch(() => []);
    const added = lines.filter(({ time }) => time > latest);
    latest = added.at(-1)?.time ?? latest;
    return added.map(({ text }) => text);
  };
}
