/**
 * Persists each file's last valid definitions in case the agent restarts while the file is broken. Otherwise its
 * services would expire, and a Consul service whose check is in that file would become healthy.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceStateFile } from '../../../lib/files/replace-file.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { parseObjectOrEmpty } from '../../../model/json.ts';
import type { ConsulFile } from '../../definitions/consul/config-file.ts';
import type { Dialect } from './dialect.ts';

export class LastValidDefinitions {
  readonly #path: string | undefined;
  readonly #log: Logger;
  #savedJson: Promise<string> | undefined;
  #hasWarned = false;

  constructor(stateDir: string | undefined, dialect: Dialect, log: Logger) {
    // No `.json` suffix, because agents read every such file in the state directory as a registration.
    this.#path = stateDir && join(stateDir, `${dialect}-files`);
    this.#log = log;
  }

  /** Returns the saved document in this dialect. The caller must validate it. */
  async get(file: string): Promise<unknown> {
    const saved = parseObjectOrEmpty(await this.#load());
    return Object.hasOwn(saved, file) ? saved[file] : undefined;
  }

  async listFiles(): Promise<string[]> {
    return Object.keys(parseObjectOrEmpty(await this.#load()));
  }

  /** Replaces all documents. Resolves to false if the write fails. Calls must not overlap. */
  async save(documents: Iterable<readonly [file: string, document: unknown]>): Promise<boolean> {
    if (this.#path === undefined) return true;
    try {
      const text = JSON.stringify(Object.fromEntries(documents));
      if (text === (await this.#load())) return true;
      await replaceStateFile(this.#path, text);
      this.#savedJson = Promise.resolve(text);
      this.#hasWarned = false;
      return true;
    } catch (error) {
      if (!this.#hasWarned) {
        this.#log.warn(
          { file: this.#path, reason: toErrorMessage(error) },
          'cannot save the valid service definitions',
        );
      }
      this.#hasWarned = true;
      return false;
    }
  }

  #load(): Promise<string> {
    this.#savedJson ??=
      this.#path === undefined ? Promise.resolve('{}') : readFile(this.#path, 'utf8').catch(() => '{}');
    return this.#savedJson;
  }
}

/**
 * Builds a placeholder for a file that has never been valid, so that the services it mentions are not registered
 * without their checks.
 */
export function buildPlaceholderFile(text: string): ConsulFile | undefined {
  const unchecked = Array.from(text.matchAll(/service_?id"?\s*[=:]\s*"([^"\n]+)/gi), ([, id]) => id!);
  return unchecked.length === 0 ? undefined : { services: [], checks: [], unchecked, settings: {} };
}

/** Carries over the previous definitions that are missing from a file with errors. */
export function mergePreviousDefinitions(
  previous: ConsulFile | undefined,
  current: ConsulFile | undefined,
): ConsulFile | undefined {
  if (previous === undefined || current === undefined) return current ?? previous;
  const merge = <T extends { id: string }>(...all: T[]): T[] => [
    ...new Map(all.map((each) => [each.id, each])).values(),
  ];
  return {
    ...current,
    services: merge(...previous.services, ...current.services),
    checks: merge(...previous.checks, ...current.checks),
  };
}
