/**
 * Keeps focus nearby when the focused element disappears, such as a saved form, a dismissed prompt, or a list replaced
 * by its detail view on a phone. Browsers otherwise move focus to the body, so the next Tab starts from the top.
 */

/** The focused element and its ancestors, nearest first. Empty once the user has moved focus away. */
let path: readonly Element[] = [];
let isRestoreScheduled = false;

const isAvailable = (element: Element | undefined): boolean =>
  element?.isConnected === true && element.checkVisibility() && !element.matches(':disabled');

export function keepFocus(): void {
  addEventListener('focusin', ({ target }) => {
    const ancestors: Element[] = [];
    for (let at = target as Element | null; at !== null; at = at.parentElement) ancestors.push(at);
    path = ancestors;
  });
  addEventListener('focusout', ({ relatedTarget }) => {
    if (relatedTarget !== null) return;
    // If the element still exists, the user clicked outside it.
    queueMicrotask(() => {
      if (isAvailable(path[0])) path = [];
    });
  });
  // The browser only drops focus from a removed element when it next paints.
  new MutationObserver(() => {
    if (isRestoreScheduled || path.length === 0) return;
    isRestoreScheduled = true;
    requestAnimationFrame(() =>
      setTimeout(() => {
        isRestoreScheduled = false;
        restoreFocus();
      }),
    );
  }).observe(document.body, { childList: true, subtree: true, attributeFilter: ['class', 'disabled', 'open'] });
}

function restoreFocus(): void {
  const active = document.activeElement;
  if (path.length === 0 || (active !== null && active !== document.body)) return;
  const [last, ...ancestors] = path as readonly HTMLElement[];
  // Refocus a button that was disabled while its action ran.
  if (isAvailable(last)) last!.focus({ preventScroll: true });
  // A button that is still disabled will be re-enabled when its action finishes.
  if (last!.isConnected && last!.matches(':disabled')) return;
  else if (!isAvailable(last)) focusOn(findNearestHeading(ancestors));
}

/** Returns the heading of the nearest enclosing section that still exists. */
function findNearestHeading(ancestors: readonly Element[]): HTMLElement | null {
  const parts = ancestors.filter((element) => isAvailable(element) && element.matches('section, aside, dialog, main'));
  const titles = [...parts, document.getElementById('main')].map((part) => [
    ...(part?.querySelectorAll('h1, h2') ?? []),
  ]);
  return (titles.flat().find(isAvailable) ?? document.getElementById('main')) as HTMLElement | null;
}

/** Moves focus to a non-interactive element. */
export function focusOn(element: HTMLElement | null): void {
  if (element === null) return;
  element.tabIndex = -1;
  element.focus();
}
