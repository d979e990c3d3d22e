/**
 * Polls until `check` returns a value other than false, null or undefined, and resolves with that value. Fails after 60
 * s with an error that includes `description`.
 */
export async function eventually<T>(description: string, check: () => T | Promise<T>): Promise<NonNullable<T>> {
  const deadline = Date.now() + 60_000;
  for (;;) {
    const value = await check();
    if (value !== false && value !== undefined && value !== null) return value;
    if (Date.now() > deadline) throw new Error(`did not happen within 60 s: ${description}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
