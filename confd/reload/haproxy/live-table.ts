/**
 * A map whose entries change without a reload. Its file is named after its content, like any lookup table, so a running
 * HAProxy knows the map by the name that it had at the last reload.
 */
import { readFile } from 'node:fs/promises';
import type { HaproxySession } from './session.ts';

export const LIVE_TABLE_EXTENSION = 'live';

const NAME = String.raw`/[\da-f]{32}\.${LIVE_TABLE_EXTENSION}`;
const QUOTED_NAME = new RegExp(`${NAME}"`, 'g');
const LISTED_MAP = new RegExp(String.raw`^(\d+) \(.*?${NAME}\)`, 'm');

/** Returns the configuration without the table's name, and the table's path if there is one. */
export function extractLiveTable(config: string): { readonly rest: string; readonly path: string | undefined } {
  const at = config.search(QUOTED_NAME);
  if (at === -1) return { rest: config, path: undefined };
  return {
    rest: config.replace(QUOTED_NAME, '"'),
    path: config.slice(config.lastIndexOf('"', at) + 1, config.indexOf('"', at)),
  };
}

/** Each line ends with a key and a value, which need no quoting. */
function parseEntries(text: string): Map<string, string> {
  return new Map(text.matchAll(/(\S+) (\S+)$/gm).map(([, key, value]) => [key!, value!]));
}

/** Gives the running map the entries of the file. */
export async function loadLiveTable(session: HaproxySession, path: string): Promise<void> {
  const desired = parseEntries(await readFile(path, 'utf8'));
  const [maps = ''] = await session.run(['show map']);
  const id = LISTED_MAP.exec(maps)?.[1];
  if (id === undefined) throw new Error('show map: the table is not loaded');
  const [listed = ''] = await session.run([`show map #${id}`]);
  const loaded = parseEntries(listed);
  const commands = [
    ...desired
      .entries()
      .filter(([key, value]) => loaded.get(key) !== value)
      .map(([key, value]) => `${loaded.has(key) ? 'set' : 'add'} map #${id} ${key} ${value}`),
    ...loaded
      .keys()
      .filter((key) => !desired.has(key))
      .map((key) => `del map #${id} ${key}`),
  ];
  const responses = await session.run(commands);
  const failed = responses.findIndex((response) => response !== '');
  if (failed !== -1) throw new Error(`${commands[failed]}: ${responses[failed]}`);
}
