/**
 * What the bar and the title of the tab say about problems. The model that finds them (fleet/) is loaded after the first
 * screen, which must not wait for it.
 */

/** Follows the problems until the returned function is called. */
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
