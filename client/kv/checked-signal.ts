/**
 * Abort signals that re-evaluate their condition whenever they are read. A timer fires only when the event loop reaches
 * it, so after a process pause other callbacks may run first.
 */

/** Makes `signal.aborted` and `signal.throwIfAborted()` call `check` first, which may abort the signal. */
export function withAbortCheck(signal: AbortSignal, check: () => void): AbortSignal {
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

/** Returns a signal that aborts when either `lost` or `other` does. Reading it also re-evaluates `lost`. */
export function combineWithLostSignal(lost: AbortSignal, other: AbortSignal | undefined): AbortSignal {
  if (other === undefined) return lost;
  return withAbortCheck(AbortSignal.any([lost, other]), () => lost.aborted);
}
