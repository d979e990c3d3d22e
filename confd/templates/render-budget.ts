/** The current Handlebars render's budget. Module-level because helpers receive only their arguments. */
import { Budget } from '../../lib/go-template/budget.ts';

let current = new Budget();

export function renderBudget(): Budget {
  return current;
}

/** Runs a render with a fresh budget. Renders are synchronous, so at most one is active. */
export function withBudget<T>(render: () => T): T {
  current = new Budget();
  try {
    return render();
  } finally {
    current = new Budget();
  }
}
