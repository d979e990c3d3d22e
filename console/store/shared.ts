/**
 * Shares a subscription between screens. `start` runs for the first subscriber, and its cleanup runs when the last one
 * unsubscribes.
 */
export function shared(start: () => () => void): () => () => void {
  let users = 0;
  let stop = () => {};
  return () => {
    if (users++ === 0) stop = start();
    let over = false;
    return () => {
      if (over) return;
      over = true;
      if (--users === 0) stop();
    };
  };
}
