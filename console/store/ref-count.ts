/**
 * Shares a subscription between screens. `start` runs for the first subscriber, and its cleanup runs when the last one
 * unsubscribes.
 */
export function withRefCount(start: () => () => void): () => () => void {
  let subscribers = 0;
  let stop = () => {};
  return () => {
    if (subscribers++ === 0) stop = start();
    let released = false;
    return () => {
      if (released) return;
      released = true;
      if (--subscribers === 0) stop();
    };
  };
}
