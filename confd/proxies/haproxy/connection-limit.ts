/** Works out how many connections HAProxy accepts. */
import { readDescriptorLimit } from '../../../lib/host/descriptor-limit.ts';
import { SECTIONS } from './boundary.ts';

/** The template's `fd-hard-limit`. */
export const DESCRIPTORS_MAX = 100_000;

/**
 * `global` is the text of global.conf. Unless it sets `maxconn`, HAProxy allows half as many connections as descriptors.
 * Returns NaN for a value from the environment.
 */
export function findConnectionLimit(global: string): number {
  const lines = global.split('\n').map((line) => line.match(/[^\s#]+|#/g) ?? []);
  const end = lines.findIndex(([keyword = '']) => keyword !== 'global' && SECTIONS.has(keyword));
  // HAProxy uses the first of several lines.
  const section = lines.slice(0, end === -1 ? undefined : end).reverse();
  const settings = new Map(section.map(([name, value]) => [name, Number(value)]));
  const descriptors =
    settings.get('ulimit-n') ?? Math.min(readDescriptorLimit(), settings.get('fd-hard-limit') ?? DESCRIPTORS_MAX);
  return settings.get('maxconn') ?? descriptors / 2;
}
