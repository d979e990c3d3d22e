/**
 * Abort signals that check their condition when they are read. A timer fires only when the event loop gets to it, and
 * after a pause of the process other callbacks may run first.
 */

/** Makes `signal.aborted` and `signal.throwIfAborted()` call `check` first, which may abort the signal. */
export function checkedSignal(signal: AbortSignal, check: () => void): AbortSignal {
  return Object.defineProperties(signal, {
    aborted: {
      get: (): boolean => {
        check();
        return Reflect.get(AbortSignal.prototype, 'aborted', signal) as boolean;
      },
    },
    throwIfAborted: {
      value: (): void => {
        check();
        AbortSignal.prototype.throwIfAborted.call(signal);
      },
    },
  });
}

/** Fires when `lost` or `other` does. Reading it also checks `lost`. */
export function lostOr(lost: AbortSignal, other: AbortSignal | undefined): AbortSignal {
  if (other === undefined) return lost;
  return checkedSignal(AbortSignal.any([lost, other]), () => void lost.aborted);
}
