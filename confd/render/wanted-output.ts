/**
 * What the file of one target should contain: the output of its template's newest version or, while that one is broken or
 * refused, of the version that was last accepted.
 */
import { createHash } from 'node:crypto';
import type { FailureStage } from '../events.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import { ChangedKeys, type KeyChanges } from './changed-keys.ts';
import type { Rendered, TemplateRun } from './template-run.ts';

/** The result of a render that is not on disk yet. Without content, the file must be removed. */
export interface Output extends Partial<Rendered>, KeyChanges {
  /** Hash of the content. */
  readonly version: string;
  readonly revision: number;
  /** The output of the accepted version of the template, in case that of the newest one is refused. */
  readonly accepted: Rendered | undefined;
  /** The refused output of the newest version, in whose place this one is used, and why. */
  readonly insteadOf?: { readonly output: Output; readonly stage: FailureStage; readonly error: unknown };
}

export const NO_FILE = 'no file';

export function versionOf(content: Buffer | undefined): string {
  return content === undefined ? NO_FILE : createHash('sha256').update(content).digest('base64');
}

export class WantedOutput {
  readonly run: TemplateRun;
  /** Whether the output may be refused after the render. */
  readonly #mayBeRefused: boolean;
  /** Called with the version of each output that is wanted from now on. */
  readonly #onVersion: (version: string) => void;
  readonly #changedKeys = new ChangedKeys();
  #output: Output | undefined;
  /** Whether the target must be rendered again. */
  isStale = true;

  constructor(run: TemplateRun, mayBeRefused: boolean, onVersion: (version: string) => void) {
    this.run = run;
    this.#mayBeRefused = mayBeRefused;
    this.#onVersion = onVersion;
  }

  /** The last output; undefined once it is in use, or if there is none. */
  get output(): Output | undefined {
    return this.#output;
  }

  noteChange(key: string): void {
    this.run.noteChange();
    this.isStale = true;
    this.#changedKeys.add({ keys: [key], changedAtMs: Date.now() });
  }

  /** Drops the last output, if it is not in use yet. The target is rendered again in the next pass. */
  renderAgain(): void {
    if (this.#output !== undefined) this.#changedKeys.add(this.#output);
    this.#output = undefined;
    this.isStale = true;
  }

  /** Renders with the newest version of the template, or with the error that makes its file unusable. */
  render(template: CompiledTemplate | Error, tree: KeyTree, revision: number): void {
    const rendered = this.run.render(template, tree);
    if (rendered === undefined) return;
    const accepted = this.#mayBeRefused ? this.run.tryAccepted(tree) : undefined;
    if (!this.run.lacksNames) this.#want(rendered, revision, accepted);
  }

  /** Renders with the accepted version, because the newest one is broken. Throws if that fails, too. */
  renderAccepted(tree: KeyTree, revision: number): void {
    const rendered = this.run.renderAccepted(tree);
    if (rendered !== undefined) this.#want(rendered, revision);
    // The newest version is tried again in the next pass.
    this.isStale = true;
  }

  /** Called when the file must be removed. */
  remove(revision: number): void {
    this.run.end();
    this.#want(undefined, revision);
  }

  /**
   * Which output the accepted version of the template has. `same`: the one that is wanted anyway. `none`: there is no such
   * version, or it cannot be rendered.
   */
  get acceptedOutput(): 'same' | 'other' | 'none' {
    const output = this.#output;
    if (output?.accepted !== undefined) return 'other';
    const isSame = output?.content === undefined || output.template === this.run.accepted;
    return isSame ? 'same' : 'none';
  }

  /** Uses the output of the accepted version of the template, because the newest one was refused. */
  wantAccepted(stage: FailureStage, error: unknown): void {
    const output = this.#output;
    if (output?.accepted === undefined) return;
    const version = versionOf(output.accepted.content);
    this.#output = { ...output, ...output.accepted, version, accepted: undefined, insteadOf: { output, stage, error } };
    this.#onVersion(version);
    // The newest version is tried again in the next pass.
    this.isStale = true;
  }

  /** Wants an output that a rollout has chosen. The rollout also decides what to do if it is refused. */
  pin(output: Output): void {
    this.#output = { ...output, accepted: undefined };
    this.#onVersion(output.version);
  }

  /** Called when the output is in use. */
  finish(): void {
    const { stage, error } = this.#output?.insteadOf ?? {};
    if (stage !== undefined) this.run.setBack(stage, error);
    this.#output = undefined;
  }

  #want(rendered: Rendered | undefined, keysRevision: number, accepted?: Rendered): void {
    // This output replaces one that was never in use, and takes over its changed keys.
    if (this.#output !== undefined) this.#changedKeys.add(this.#output);
    const version = versionOf(rendered?.content);
    const revision = Math.max(keysRevision, this.run.servicesRevision);
    this.#output = { ...rendered, ...this.#changedKeys.take(), version, accepted, revision };
    this.isStale = false;
    this.#onVersion(version);
  }
}
