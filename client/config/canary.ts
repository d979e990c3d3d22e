/** Which programs try a release before the others. Each decides by itself, and anybody can tell how it decides. */
import { createHash } from 'node:crypto';
import type { CanaryRecord } from '../../model/releases/release.ts';

export interface Instance {
  /** Unique among the programs with this configuration. */
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
}

const SHARE_DIGITS = 8;

/** Eight hexadecimal digits, spread evenly over all names, and different for each release. */
export function shareOf(prefix: string, release: number, name: string): string {
  return createHash('sha256').update(`${prefix} ${release} ${name}`).digest('hex').slice(0, SHARE_DIGITS);
}

export function takesPart({ release, upTo, labels = {} }: CanaryRecord, prefix: string, instance: Instance): boolean {
  const { name } = instance;
  if (upTo !== undefined) return shareOf(prefix, release, name) <= upTo;
  return Object.entries(labels).every(([label, value]) => {
    return value === (label === 'instance' ? name : instance.labels[label]);
  });
}
