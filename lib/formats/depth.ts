/** Maximum nesting depth of maps and lists in any format, so that consumers can safely recurse. */
export const DEPTH_MAX = 100;
export const TOO_DEEP_MESSAGE = `more than ${DEPTH_MAX} levels of nested maps and lists`;

/** Traverses breadth-first, because recursion could overflow the stack and crash the process. */
export function isTooDeep(data: unknown): boolean {
  let level = filterContainers([data]);
  for (let depth = 1; level.length > 0; depth++) {
    if (depth > DEPTH_MAX) return true;
    level = filterContainers(level.flatMap((container) => Object.values(container)));
  }
  return false;
}

const filterContainers = (values: readonly unknown[]): object[] =>
  values.filter((value): value is object => typeof value === 'object' && value !== null);
