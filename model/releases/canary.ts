/**
 * Determines which instances are canaries. The canary record stores a rule rather than a list, so each instance
 * evaluates it locally.
 */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import { sha256 } from '../sha256.ts';
import { ReleaseError } from './errors.ts';
import { type ReadPaths, readsAnyKey } from './reads.ts';
import type { CanaryRecord } from './release.ts';

/** An application or a renderer. */
export interface CanaryCandidate {
  /** Unique among the subscribers of a configuration. */
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
}

export type CanarySelector =
  | { readonly kind: 'count' | 'percent'; readonly amount: number }
  | { readonly kind: 'label'; readonly label: string; readonly value: string };

export interface CanarySelection {
  readonly canary: CanaryRecord;
  readonly names: readonly string[];
  /** The canary size as stored in the release record, such as `2 of 20`. */
  readonly size: string;
}

const HASH_DIGITS = 8;

/** Uniform over all names, and different for each release, so that the same instances do not always go first. */
function hashInstance(prefix: ByteText, release: number, name: string): string {
  return sha256(`${prefix} ${release} ${encodeUtf8(name)}`).slice(0, HASH_DIGITS);
}

export function isCanary(
  { release, upTo, labels = {} }: CanaryRecord,
  prefix: ByteText,
  instance: CanaryCandidate,
): boolean {
  if (upTo !== undefined) return hashInstance(prefix, release, instance.name) <= upTo;
  return Object.entries(labels).every(([label, value]) => {
    return value === (label === 'instance' ? instance.name : instance.labels[label]);
  });
}

/** Accepts `2`, `10%`, `zone=a` and `instance=web-2`. Returns undefined for anything else. */
export function parseSelector(text: string): CanarySelector | undefined {
  const [, digits, percent] = /^(\d{1,6})(%)?$/.exec(text) ?? [];
  if (digits !== undefined) return { kind: percent === undefined ? 'count' : 'percent', amount: Number(digits) };
  const [, label, value = ''] = /^([^=]+)=(.*)$/.exec(text) ?? [];
  return label === undefined ? undefined : { kind: 'label', label, value };
}

/**
 * Selects at least one instance that reads one of `changedKeys`, or throws a ReleaseError. The rule may also match other
 * instances, for which the canary changes nothing; they are not counted.
 */
export function selectCanaries(
  selector: CanarySelector,
  prefix: ByteText,
  release: number,
  subscribers: readonly (CanaryCandidate & { readonly reads?: ReadPaths })[],
  changedKeys: readonly ByteText[],
): CanarySelection {
  if (subscribers.length === 0) throw new ReleaseError(prefix, { kind: 'no-subscribers' });
  const instances = subscribers.filter(({ reads }) => readsAnyKey(reads, changedKeys));
  const total = instances.length;
  if (total === 0) throw new ReleaseError(prefix, { kind: 'no-readers' });
  const select = (canary: CanaryRecord): CanarySelection => {
    const names = instances.filter((instance) => isCanary(canary, prefix, instance)).map(({ name }) => name);
    return { canary, names, size: `${names.length} of ${total}` };
  };
  if (selector.kind === 'label') {
    const { label, value } = selector;
    const selection = select({ release, labels: { [label]: value } });
    if (selection.names.length > 0) return selection;
    if (subscribers.some((subscriber) => isCanary(selection.canary, prefix, subscriber)))
      throw new ReleaseError(prefix, { kind: 'no-readers', label: `${label}=${value}` });
    throw new ReleaseError(prefix, { kind: 'no-match', label: `${label}=${value}`, subscribers: subscribers.length });
  }
  const count = selector.kind === 'count' ? selector.amount : Math.ceil((total * selector.amount) / 100);
  const hashes = instances.map(({ name }) => hashInstance(prefix, release, name)).sort();
  return select({ release, upTo: hashes.slice(0, Math.max(count, 1)).at(-1) ?? '' });
}
