/**
 * Problem indicators for the navigation bar and the tab title. The model that detects problems (fleet/) is loaded
 * lazily so that it does not delay the first screen.
 */

/** Tracks problems until the returned function is called. */
export function trackProblems(): () => void {
  let stopped = false;
  let stop = () => {};
  void import('./fleet/problem-summary-feed.ts').then(({ syncProblemSummary: feedTrouble }) => {
    if (!stopped) stop = feedTrouble();
  });
  return () => {
    stopped = true;
    stop();
  };
}
