/** Finds what an include file leaves open. HAProxy's quotes and escapes end with their line, which leaves sections and conditions. */
import { OTHER_SECTIONS } from '../../reload/haproxy/directives.ts';
import type { BoundaryFault } from '../includes/boundary.ts';
import { GLOBAL } from '../includes/include-files.ts';

export const SECTIONS: ReadonlySet<string> = new Set([...OTHER_SECTIONS, 'backend', 'defaults', 'listen']);

export function checkHaproxyBoundary(text: string, name: string): BoundaryFault | undefined {
  const conditions: number[] = [];
  for (const [at, content] of text.split('\n').entries()) {
    const line = at + 1;
    const [keyword = ''] = content.replace(/#.*|["']/g, '').match(/\S+/) ?? [];
    // A new section follows global.conf anyway.
    if (SECTIONS.has(keyword) && name !== GLOBAL)
      return { reason: `only ${GLOBAL}.conf may start a section, but there is "${keyword}"`, line };
    if (['.elif', '.else', '.endif'].includes(keyword) && conditions.length === 0)
      return { reason: `unmatched "${keyword}"`, line };
    if (keyword === '.if') conditions.push(line);
    else if (keyword === '.endif') conditions.pop();
  }
  return conditions.length > 0 ? { reason: 'unclosed ".if"', line: conditions.at(-1)! } : undefined;
}
