/** The current Handlebars render's budget. Module-level because helpers receive only their arguments. */
import { Budget } from '../../lib/go-template/budget.ts';

let currentBudget = new Budget();

export function getRenderBudget(): Budget {
  return currentBudget;
}

/** Runs a render with a fresh budget. Renders are synchronous, so at most one is active. */
export function withBudget<T>(render: () => T): T {
  currentBudget = new Budget();
  try {
    return render();
  } finally {
    currentBudget = new Budget();
  }
}
