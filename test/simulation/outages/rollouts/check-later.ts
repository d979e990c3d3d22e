import { Violation } from '../../cluster/violation.ts';

/** Throws from a separate microtask, because the product would catch an error thrown inside its own callback. */
export function checkLater(condition: boolean, checker: string, text: () => string): void {
  if (condition) return;
  const violation = new Violation(checker, text());
  queueMicrotask(() => {
    throw violation;
  });
}
