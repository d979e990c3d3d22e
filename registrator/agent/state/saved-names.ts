/** Persists the service names of Compose projects, so that a name stays with its project while that project is down. */
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { replaceFileSync } from '../../../lib/files/replace-file.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { parseObjectOrEmpty } from '../../../model/json.ts';
import type { NameEntry } from '../../sources/docker/project-names.ts';
import { ADDRESS_FILE } from './saved-address.ts';
import { STATE_FILE } from './state-file.ts';

export const NAMES_FILE = 'project-names';

const entrySchema = z.object({
  image: z.string(),
  kind: z.enum(['project', 'route']),
  value: z.string(),
  name: z.string(),
});
const fileSchema = z.object({ names: z.array(entrySchema) });

export interface SavedNames {
  readonly entries: readonly NameEntry[];
  /** An agent that names every project after its image has used the directory. Its registrations may have expired. */
  readonly isUpgrade: boolean;
}

/** Call this before the agent writes to the directory. */
export function loadNames(stateDir: string | undefined): SavedNames {
  if (stateDir === undefined) return { entries: [], isUpgrade: false };
  const has = (file: string): boolean => existsSync(join(stateDir, file));
  const saved = fileSchema.safeParse(parseObjectOrEmpty(readFileOrEmpty(join(stateDir, NAMES_FILE))));
  return { entries: saved.data?.names ?? [], isUpgrade: !has(NAMES_FILE) && [ADDRESS_FILE, STATE_FILE].some(has) };
}

export function saveNames(stateDir: string, names: readonly NameEntry[], log: Logger): void {
  try {
    mkdirSync(stateDir, { recursive: true, mode: 0o700 });
    replaceFileSync(join(stateDir, NAMES_FILE), JSON.stringify({ names }));
  } catch (error) {
    log.warn({ reason: toErrorMessage(error) }, 'cannot save the service names of Compose projects in --state-dir');
  }
}
