export const VERSION_PATTERNS: Readonly<Record<string, RegExp>>;
export function findVersionMismatches(version: string, read: (path: string) => string): string[];
