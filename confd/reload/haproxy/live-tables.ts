/**
 * The maps whose entries change without a reload. Their files are named after their content, like any lookup table, so a running
 * HAProxy knows each map by the name that it had at the last reload.
 */
import { readFile } from 'node:fs/promises';
import { buildSilentStep, type HaproxySession, runSteps } from './session.ts';

/** Selects a request's backend. */
export const ROUTE_TABLE_EXTENSION = 'map';
/** Has the canary analyses and the routes in maintenance. */
export const LIVE_TABLE_EXTENSION = 'live';

const EXTENSIONS = [ROUTE_TABLE_EXTENSION, LIVE_TABLE_EXTENSION];
const formatName = (extension: string): string => String.raw`/roster-tables/[\da-f]{32}\.${extension}`;
/** Matches all but the extension. */
export const TABLE_NAME = formatName(`(?=(?:${EXTENSIONS.join('|')})")`);

export interface TableChange {
  readonly extension: string;
  /** The paths of the two versions. */
  readonly before: string;
  readonly after: string;
}

export const omitTableNames = (config: string): string => config.replace(new RegExp(TABLE_NAME, 'g'), '');

/** Both configurations must refer to the same kinds of tables. */
export function listTableChanges(oldConfig: string, newConfig: string): TableChange[] {
  return EXTENSIONS.flatMap((extension) => {
    const [before, after] = [findPath(oldConfig, extension), findPath(newConfig, extension)];
    return before === after ? [] : { extension, before, after };
  });
}

function findPath(config: string, extension: string): string {
  const at = config.search(`${formatName(extension)}"`);
  return at === -1 ? '' : config.slice(config.lastIndexOf('"', at) + 1, config.indexOf('"', at));
}

/** Returns the name by which commands refer to the running map, if there is one. */
export async function findTable(session: HaproxySession, extension: string): Promise<string | undefined> {
  const [maps = ''] = await session.run(['show map']);
  const id = new RegExp(String.raw`^(\d+) \(.*?${formatName(extension)}\)`, 'm').exec(maps)?.[1];
  return id && `#${id}`;
}

export async function requireTable(session: HaproxySession, extension: string): Promise<string> {
  const table = await findTable(session, extension);
  if (table === undefined) throw new Error('show map: the table is not loaded');
  return table;
}

/** Each line has a key and a value, which need no quoting. */
const readLines = async (path: string): Promise<Set<string>> => new Set((await readFile(path, 'utf8')).split('\n'));

const toEntries = (lines: ReadonlySet<string>): Map<string, string> =>
  new Map(lines.values().map((line) => [line.split(' ', 1)[0]!, line]));

/** Adds entries in the order of the file, and then deletes entries in reverse, so that one can depend on those before it. */
export async function loadTable(session: HaproxySession, { extension, before, after }: TableChange): Promise<void> {
  const [table, old, desired] = await Promise.all([
    requireTable(session, extension),
    readLines(before),
    readLines(after),
  ]);
  const [removed, added] = [toEntries(old.difference(desired)), toEntries(desired.difference(old))];
  const commands = [
    ...added.entries().map(([key, line]) => `${removed.has(key) ? 'set' : 'add'} map ${table} ${line}`),
    ...[...removed.keys()].reverse().flatMap((key) => (added.has(key) ? [] : `del map ${table} ${key}`)),
  ];
  await runSteps(session, commands.map(buildSilentStep));
}
