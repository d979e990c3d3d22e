/** The budget of the current Handlebars render, whose helpers receive nothing but their arguments. */
import { Budget } from '../../lib/go-template/budget.ts';

let current = new Budget();

export function renderBudget(): Budget {
  return current;
}

/** Runs one render with a budget of its own. Renders are synchronous, so there is at most one. */
export function withBudget<T>(render: () => T): T {
  current = new Budget();
  try {
    return render();
  } finally {
    current = new Budget();
  }
}
