/** Thrown by a checker when an invariant is violated. */

export class Violation extends Error {
  override name = 'Violation';
  /** The name of the checker. */
  readonly checker: string;

  constructor(checker: string, text: string, options?: ErrorOptions) {
    super(`${checker}: ${text}`, options);
    this.checker = checker;
  }
}

/** Throws a Violation unless `condition` is true. */
export function check(condition: boolean, checker: string, text: () => string): asserts condition {
  if (!condition) throw new Violation(checker, text());
}
