/**
 * An include file is pasted into the generated text. Whatever it leaves open absorbs the directives after it, including other
 * files' access rules, and a block that it ends cuts them off. The proxy's check can accept either result.
 */
import { type IncludeTexts, resolveInclude } from './include-files.ts';

export interface BoundaryFault {
  readonly reason: string;
  /** Starts at 1. */
  readonly line: number;
}

export type BoundaryCheck = (text: string, name: string) => BoundaryFault | undefined;

export const createFault = (reason: string, text: string, offset: number): BoundaryFault => ({
  reason,
  line: text.slice(0, offset).split('\n').length,
});

/** Describes the first file that is not self-contained. */
export function findBoundaryFault(texts: IncludeTexts, check: BoundaryCheck): string | undefined {
  for (const [name, text] of texts) {
    const fault = check(text, name);
    if (fault !== undefined) return `${fault.reason} in ${resolveInclude('', name)}:${fault.line}`;
  }
  return undefined;
}
