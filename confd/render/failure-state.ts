/** The current failure of a target. A repeated failure is logged at debug level only. */

import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import type { Failure, FailureStage, RendererHooks } from '../events.ts';
import { ReadError } from '../keys/reader.ts';
import { GuardError } from '../targets/guards.ts';
import { TemplateError } from '../templates/handlebars.ts';

function findSummary(error: unknown): string | undefined {
  if (error instanceof ReadError || error instanceof GuardError) return error.message;
  if (error instanceof TemplateError && error.place !== undefined) return `error at ${error.place}`;
  return error instanceof Error ? findSummary(error.cause) : undefined;
}

export class FailureState {
  readonly #target: { readonly resource: string; readonly dest: string };
  readonly #log: Logger;
  readonly #hooks: RendererHooks;
  #failure: Failure | undefined;

  constructor(resource: string, dest: string, settings: { log: Logger; hooks: RendererHooks }) {
    this.#target = { resource, dest };
    this.#log = settings.log;
    this.#hooks = settings.hooks;
  }

  get failure(): Failure | undefined {
    return this.#failure;
  }

  fail(stage: FailureStage, error: unknown): void {
    const message = toErrorMessage(error);
    const fields = { ...this.#target, stage, error: message };
    const isRepeat = this.#failure?.stage === stage && this.#failure.message === message;
    if (isRepeat) this.#log.debug(fields, 'failed again');
    else this.#log.error(fields, `${stage} failed`);
    const summary = stage === 'render' ? findSummary(error) : undefined;
    this.#failure = { stage, message, ...(summary !== undefined && { summary }) };
    this.#hooks.onFailure?.({ ...this.#target, stage, message });
  }

  clear(): void {
    this.#failure = undefined;
  }
}
