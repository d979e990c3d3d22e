/** Reads and writes the agent's state file. Failures log a single warning and never stop the agent. */
import { existsSync, readFileSync, renameSync } from 'node:fs';
import { uptime } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import type { CheckState } from '../../../health-checks/check.ts';
import { replaceStateFile } from '../../../lib/files/replace-file.ts';
import { monotonicMs, readBootId } from '../../../lib/host/boot.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import type { GuardState } from '../../health/withdrawal-guard.ts';

/** Has no `.json` suffix, because agents load every JSON file in this directory as a registration. */
export const STATE_FILE = 'agent-state';
const FORMAT_VERSION = 1;
const CORRUPT_FILE_MESSAGE = 'the file is corrupt or has an unknown format';
const MAINTENANCE_LOST_MESSAGE = 'maintenance mode was lost; enable it again where needed';

export interface AgentState {
  /** Maintenance reasons, keyed by `<name>/<id>`. */
  readonly maintenance: Readonly<Record<string, string>>;
  readonly checks: Readonly<Record<string, CheckState>>;
  readonly guard: GuardState;
}

export interface LoadedState extends AgentState {
  /** Measured with {@link monotonicMs}. The agent that saved the state may have kept running long afterward. */
  readonly savedAtMs: number;
}

export const EMPTY_STATE: AgentState = { maintenance: {}, checks: {}, guard: {} };

/** The largest timestamp that a `Date` can represent. */
const DATE_MS_MAX = 8.64e15;

const checkSchema = z.object({
  health: z.enum(['starting', 'up', 'unconfirmed', 'failing']),
  failure: z.object({ check: z.string(), sinceMs: z.number().min(0).max(DATE_MS_MAX), output: z.string() }).optional(),
  heartbeat: z.object({ atMs: z.number(), failure: z.string() }).optional(),
  result: z.object({ warning: z.boolean(), output: z.string() }).optional(),
});

const fileSchema = z.object({
  format: z.literal(FORMAT_VERSION),
  boot: z.string(),
  savedAtMs: z.number(),
  maintenance: z.record(z.string(), z.string()),
  checks: z.record(z.string(), checkSchema),
  guard: z.record(z.string(), z.enum(['held', 'withdrawn'])),
});

export class StateFile {
  readonly #path: string;
  readonly #log: Logger;
  readonly #bootId = identifyBoot();
  /** The state that is on disk, as JSON; undefined if unknown. */
  #storedJson: string | undefined;
  #hasWarned = false;
  /** Set if the file could be neither loaded nor moved aside. */
  #loadError: string | undefined;

  constructor(directory: string, log: Logger) {
    this.#path = join(directory, STATE_FILE);
    this.#log = log;
  }

  /**
   * A corrupt file is reported until an operator deletes it, because only the operator knows which services were in
   * maintenance.
   */
  get problems(): { subject: string; reason: string }[] {
    if (this.#loadError !== undefined)
      return [
        {
          subject: this.#path,
          reason: `${this.#loadError}; ${MAINTENANCE_LOST_MESSAGE}, then fix the file and restart`,
        },
      ];
    if (!existsSync(this.#corruptPath)) return [];
    return [
      {
        subject: this.#corruptPath,
        reason: `${CORRUPT_FILE_MESSAGE}; ${MAINTENANCE_LOST_MESSAGE}, then delete the file`,
      },
    ];
  }

  get #corruptPath(): string {
    return `${this.#path}.corrupt`;
  }

  /** Returns only the maintenance entries if the host has rebooted since the state was saved. */
  load(): LoadedState {
    const empty = { ...EMPTY_STATE, savedAtMs: Number.NEGATIVE_INFINITY };
    try {
      const { boot, savedAtMs, maintenance, checks, guard } = fileSchema.parse(
        JSON.parse(readFileSync(this.#path, 'utf8')),
      );
      if (boot !== this.#bootId || savedAtMs > monotonicMs()) return { ...empty, maintenance };
      this.#storedJson = JSON.stringify({ maintenance, checks, guard });
      return { maintenance, checks, guard, savedAtMs };
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT') this.#storedJson = JSON.stringify(EMPTY_STATE);
      else {
        const reason = code === undefined ? CORRUPT_FILE_MESSAGE : toErrorMessage(error);
        if (code !== undefined || !this.#quarantine()) this.#loadError = reason;
        this.#warn(
          reason,
          'cannot read the state file; health checks start over, and maintenance mode must be enabled again',
        );
      }
      return empty;
    }
  }

  /** Skips the write if the state is unchanged, unless `force` is set. Resolves to false if the write failed. */
  async save(state: AgentState, force = false): Promise<boolean> {
    const text = JSON.stringify(state);
    if (text === this.#storedJson && !force) return true;
    const header = { format: FORMAT_VERSION, boot: this.#bootId, savedAtMs: monotonicMs() };
    try {
      await replaceStateFile(this.#path, JSON.stringify({ ...header, ...state }));
    } catch (error) {
      this.#warn(
        toErrorMessage(error),
        'cannot write the state file; health check results and maintenance changes will not survive a restart; ' +
          'check the permissions and free space of --state-dir',
      );
      return false;
    }
    this.#storedJson = text;
    this.#hasWarned = false;
    return true;
  }

  #quarantine(): boolean {
    try {
      renameSync(this.#path, this.#corruptPath);
      return true;
    } catch {
      return false;
    }
  }

  #warn(reason: string, message: string): void {
    if (!this.#hasWarned) this.#log.warn({ file: this.#path, reason }, message);
    this.#hasWarned = true;
  }
}

/**
 * Falls back to the boot time, rounded to the minute. If a clock adjustment changes that value, the checks simply start
 * over.
 */
function identifyBoot(): string {
  return readBootId() || String(Math.round((Date.now() / 1_000 - uptime()) / 60));
}
