/**
 * Cleans up child processes, mounts and directories if a test process exits before the test has done so. A test that
 * cleans up after itself unregisters its action.
 */
const cleanupActions = new Set<() => void>();
let isHandlerRegistered = false;

/**
 * Registers `action` to run at process exit, in reverse order of registration. The action must be synchronous, and its
 * errors are ignored. Returns a function that unregisters it.
 */
export function atExit(action: () => void): () => void {
  if (!isHandlerRegistered) {
    isHandlerRegistered = true;
    // The test runner terminates a worker with SIGTERM when a test hangs.
    process.once('SIGTERM', () => process.exit(143));
    process.once('exit', () => {
      for (const entry of [...cleanupActions].reverse()) {
        try {
          entry();
        } catch {
          // A failing action must not prevent the others from running.
        }
      }
    });
  }
  cleanupActions.add(action);
  return () => cleanupActions.delete(action);
}
