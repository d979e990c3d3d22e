/**
 * Keeps the last valid definitions of each Consul file. A check can be in another file than its service, which would
 * otherwise become healthy if the agent restarts while the check's file is broken.
 */
import { mkdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import { objectOf } from '../../model/json.ts';
import { type ConsulFile, readConsulFile } from '../consul/definition/config-file.ts';
import { replaceFile } from '../state/replace-file.ts';

/** Has no `.json` suffix, because agents read every such file in the state directory as a registration. */
const FILE = 'consul-files';

export class LastValid {
  readonly #path: string | undefined;
  readonly #log: Logger;
  #saved: Promise<string> | undefined;

  constructor(stateDir: string | undefined, log: Logger) {
    this.#path = stateDir && join(stateDir, FILE);
    this.#log = log;
  }

  async get(file: string): Promise<ConsulFile | undefined> {
    const saved = objectOf(await this.#load());
    return Object.hasOwn(saved, file) ? readConsulFile(saved[file]).consul : undefined;
  }

  /** Calls must not overlap. */
  async save(files: ReadonlyMap<string, ConsulFile>): Promise<void> {
    const known = [...files].filter(([, { services, checks }]) => services.length + checks.length > 0);
    const text = JSON.stringify(
      Object.fromEntries(known.map(([file, { services, checks }]) => [file, { services, checks }])),
    );
    if (this.#path === undefined || text === (await this.#load())) return;
    try {
      await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 });
      await replaceFile(this.#path, text);
      this.#saved = Promise.resolve(text);
    } catch (error) {
      this.#log.warn({ file: this.#path, reason: messageOf(error) }, 'cannot save the valid service definitions');
    }
  }

  #load(): Promise<string> {
    this.#saved ??= this.#path === undefined ? Promise.resolve('{}') : readFile(this.#path, 'utf8').catch(() => '{}');
    return this.#saved;
  }
}

/** Stands for a file that has never been valid, so that the services it names are not registered without their checks. */
export function salvage(text: string): ConsulFile | undefined {
  const unchecked = Array.from(text.matchAll(/service_?id"?\s*[=:]\s*"([^"\n]+)/gi), ([, id]) => id!);
  return unchecked.length === 0 ? undefined : { services: [], checks: [], unchecked, settings: {} };
}

/** Adds the previous definitions that a file with errors no longer has. */
export function keepPrevious(before: ConsulFile | undefined, now: ConsulFile | undefined): ConsulFile | undefined {
  if (before === undefined || now === undefined) return now ?? before;
  const merge = <T extends { id: string }>(...all: T[]): T[] => [
    ...new Map(all.map((each) => [each.id, each])).values(),
  ];
  return {
    ...now,
    services: merge(...before.services, ...now.services),
    checks: merge(...before.checks, ...now.checks),
  };
}
