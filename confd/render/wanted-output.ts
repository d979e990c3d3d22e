/**
 * Tracks a target's desired content: the output of the latest template version or, while that version is broken or
 * rejected, the output of the last accepted version.
 */
import { createHash } from 'node:crypto';
import type { FailureStage } from '../events.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import { ChangedKeys, type KeyChanges } from './changed-keys.ts';
import type { RenderResult, TemplateRun } from './template-run.ts';

/** A render result that is not on disk yet. If it has no content, the file must be removed. */
export interface Output extends Partial<RenderResult>, KeyChanges {
  /** Hash of the content. */
  readonly version: string;
  readonly revision: number;
  /** The accepted template version's output, used as a fallback if the latest output is rejected. */
  readonly accepted: RenderResult | undefined;
  /** The rejected output that this output replaces, and the reason for the rejection. */
  readonly insteadOf?: { readonly output: Output; readonly stage: FailureStage; readonly error: unknown };
}

export const NO_FILE = 'no file';

export function hashContent(content: Buffer | undefined): string {
  return content === undefined ? NO_FILE : createHash('sha256').update(content).digest('base64');
}

export class DesiredOutput {
  readonly run: TemplateRun;
  /** Whether the output can still be rejected after rendering. */
  readonly #mayBeRejected: boolean;
  /** Called with the version of each new desired output. */
  readonly #onVersion: (version: string) => void;
  readonly #changedKeys = new ChangedKeys();
  #output: Output | undefined;
  /** Whether the target must be rendered again. */
  isStale = true;

  constructor(run: TemplateRun, mayBeRejected: boolean, onVersion: (version: string) => void) {
    this.run = run;
    this.#mayBeRejected = mayBeRejected;
    this.#onVersion = onVersion;
  }

  /** The pending output, if any. Undefined once it is in use. */
  get output(): Output | undefined {
    return this.#output;
  }

  noteChange(key: string): void {
    this.run.noteChange();
    this.isStale = true;
    this.#changedKeys.add({ keys: [key], changedAtMs: Date.now() });
  }

  /** Drops the last output, if it is not in use yet. The target is rendered again in the next pass. */
  invalidate(): void {
    if (this.#output !== undefined) this.#changedKeys.add(this.#output);
    this.#output = undefined;
    this.isStale = true;
  }

  /** Renders with the latest template version, or records the error that makes its file unusable. */
  render(template: CompiledTemplate | Error, tree: KeyTree, revision: number): void {
    const rendered = this.run.render(template, tree);
    if (rendered === undefined) return;
    const accepted = this.#mayBeRejected ? this.run.tryRenderAccepted(tree) : undefined;
    if (!this.run.lacksNames) this.#setOutput(rendered, revision, accepted);
  }

  /** Renders with the accepted version because the latest is broken. Throws if that also fails. */
  renderAccepted(tree: KeyTree, revision: number): void {
    const rendered = this.run.renderAccepted(tree);
    if (rendered !== undefined) this.#setOutput(rendered, revision);
    // Retry the latest version in the next pass.
    this.isStale = true;
  }

  /** Called when the file must be removed. */
  remove(revision: number): void {
    this.run.end();
    this.#setOutput(undefined, revision);
  }

  /**
   * How the accepted template version's output compares with the desired output. `same`: they are identical. `none`:
   * there is no accepted version, or it cannot be rendered.
   */
  get acceptedOutputComparison(): 'same' | 'other' | 'none' {
    const output = this.#output;
    if (output?.accepted !== undefined) return 'other';
    const isSame = output?.content === undefined || output.template === this.run.accepted;
    return isSame ? 'same' : 'none';
  }

  /** Switches to the accepted template version's output because the latest was rejected. */
  fallBackToAccepted(stage: FailureStage, error: unknown): void {
    const output = this.#output;
    if (output?.accepted === undefined) return;
    const version = hashContent(output.accepted.content);
    this.#output = { ...output, ...output.accepted, version, accepted: undefined, insteadOf: { output, stage, error } };
    this.#onVersion(version);
    // Retry the latest version in the next pass.
    this.isStale = true;
  }

  /** Pins the output chosen by a rollout. The rollout also handles any rejection. */
  pin(output: Output): void {
    this.#output = { ...output, accepted: undefined };
    this.#onVersion(output.version);
  }

  /** Called when the output is in use. */
  finish(): void {
    const { stage, error } = this.#output?.insteadOf ?? {};
    if (stage !== undefined) this.run.recordFallback(stage, error);
    this.#output = undefined;
  }

  #setOutput(rendered: RenderResult | undefined, keysRevision: number, accepted?: RenderResult): void {
    // This output supersedes an unapplied output and inherits its changed keys.
    if (this.#output !== undefined) this.#changedKeys.add(this.#output);
    const version = hashContent(rendered?.content);
    const revision = Math.max(keysRevision, this.run.servicesRevision);
    this.#output = { ...rendered, ...this.#changedKeys.take(), version, accepted, revision };
    this.isStale = false;
    this.#onVersion(version);
  }
}
