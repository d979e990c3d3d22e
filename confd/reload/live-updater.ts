/** Applies the changes in a rewritten file to the running HAProxy. */
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import type { RendererHooks } from '../events.ts';
import { planUpdate } from './haproxy/changes.ts';
import { HaproxyRuntime } from './haproxy/runtime.ts';
import { type RedactionPolicy, redactOutput } from './redact-output.ts';

export interface ChangedFile {
  readonly dest: string;
  /** `before` is the content that HAProxy is using, if known. */
  readVersions(): Promise<{ before: string | undefined; after: string | undefined }>;
}

type Settings = RedactionPolicy & { readonly log: Logger; readonly hooks: RendererHooks };

export class LiveUpdater {
  readonly #socket: string;
  readonly #settings: Settings;
  /** Undefined while HAProxy awaits a reload, because its state is then unknown. */
  #runtime: HaproxyRuntime | undefined;

  constructor(socket: string, settings: Settings) {
    this.#socket = socket;
    this.#settings = settings;
    this.noteReload();
  }

  noteReload(): void {
    this.#runtime ??= new HaproxyRuntime(this.#socket);
  }

  /** Resolves with false if a reload is needed. */
  async update([file, ...others]: readonly ChangedFile[]): Promise<boolean> {
    if (this.#runtime === undefined || file === undefined) return false;
    const isUpdated = others.length === 0 && (await this.#apply(this.#runtime, file));
    if (!isUpdated) this.#runtime = undefined;
    return isUpdated;
  }

  async #apply(runtime: HaproxyRuntime, file: ChangedFile): Promise<boolean> {
    const { log, hooks } = this.#settings;
    const { dest } = file;
    const needsReload = (reason: string): false => {
      log.info({ dest, reason: redactOutput(reason, this.#settings) }, 'HAProxy needs a reload');
      return false;
    };
    try {
      const { before, after } = await file.readVersions();
      if (before === undefined || after === undefined) return false;
      const update = planUpdate(before, after);
      if (typeof update === 'string') return needsReload(update);
      const obstacle = await runtime.apply(update);
      if (obstacle !== undefined) return needsReload(obstacle);
      for (const backend of update.addedBackends)
        log.info({ dest, backend }, 'added a route to HAProxy without a reload');
      log.info({ dest, servers: update.servers.length }, 'updated HAProxy servers without a reload');
      hooks.onLiveChange?.(dest);
      return true;
    } catch (error) {
      const reason = redactOutput(toErrorMessage(error), this.#settings);
      log.warn({ dest, error: reason }, 'cannot update HAProxy at runtime; falling back to a reload');
      return false;
    }
  }
}
