/**
 * Problem indicators for the navigation bar and the tab title. The model that detects problems (fleet/) is loaded
 * lazily so that it does not delay the first screen.
 */

/** Tracks problems until the returned function is called. */
export function followTrouble(): () => void {
  let over = false;
  let stop = () => {};
  void import('./fleet/trouble-feed.ts').then(({ feedTrouble }) => {
    if (!over) stop = feedTrouble();
  });
  return () => {
    over = true;
    stop();
  };
}
