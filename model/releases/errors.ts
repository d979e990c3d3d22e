/** Why a release cannot be read or published. rosterctl and the console each turn these into their own messages. */
import type { ByteText } from '../byte-text.ts';

export type ReleaseProblem =
  | { readonly kind: 'no-keys' }
  | { readonly kind: 'overlap'; readonly other: ByteText }
  | { readonly kind: 'too-large-to-read'; readonly max: number }
  | { readonly kind: 'too-large'; readonly bytes: number; readonly max: number }
  | { readonly kind: 'too-many-changes'; readonly changes: number; readonly max: number }
  | { readonly kind: 'canary-in-progress'; readonly canary: number; readonly stable: number }
  | { readonly kind: 'interrupted'; readonly written: number; readonly changes: number }
  | { readonly kind: 'no-stable-release' }
  | { readonly kind: 'no-subscribers' }
  /** None of the instances, or of those with `label`, reads a key that the canary changes. */
  | { readonly kind: 'no-readers'; readonly label?: string }
  | { readonly kind: 'no-match'; readonly label: string; readonly subscribers: number };

export class ReleaseError extends Error {
  readonly prefix: ByteText;
  readonly problem: ReleaseProblem;

  constructor(prefix: ByteText, problem: ReleaseProblem) {
    super(`cannot release ${prefix}: ${problem.kind}`);
    this.prefix = prefix;
    this.problem = problem;
  }
}
