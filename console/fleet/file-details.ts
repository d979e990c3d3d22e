/** What rendered files read, and when they were reloaded. Kept out of files.ts and the initial bundle. */
import { DEFAULT_ROOTS } from '../../model/fleet/records.ts';
import type { PublishedTemplate } from '../../model/renderer-report.ts';
import { t } from '../text/text.ts';
import type { RenderedFile } from './files.ts';
import { formatPastTime } from './phrase.ts';
import { prefixes } from './services.ts';

const keysCache = new WeakMap<PublishedTemplate, readonly string[]>();

/**
 * Returns the keys that the template reads, including those that back the `service` and `services` template functions.
 * A trailing slash means all keys under that prefix.
 */
export function listKeys(report: PublishedTemplate | undefined): readonly string[] {
  if (report === undefined) return [];
  let keys = keysCache.get(report);
  if (keys === undefined) {
    const { reads = report.prefixes, services = {}, otherServices, servicesTruncated } = report;
    const names = otherServices || servicesTruncated ? [''] : Object.keys(services).map((name) => `${name}/`);
    // A render also depends on a whole layout while it waits for a case variant of a service that has no instances.
    // Until its first render, a template does not say which services it uses.
    const others = reads.filter(
      (key) => report.services === undefined || !DEFAULT_ROOTS.some((root) => root === key || root === `${key}/`),
    );
    keys = [...new Set([...others, ...DEFAULT_ROOTS.flatMap((root) => names.map((name) => root + name))])];
    keysCache.set(report, keys);
  }
  return keys;
}

/** Whether `keys` include `prefix` or any key under it. */
export function overlapsPrefix(keys: readonly string[], prefix: string): boolean {
  return keys.some((key) => isWithin(prefix, key) || isWithin(key, prefix));
}

const isWithin = (key: string, directory: string): boolean =>
  key === directory || key.startsWith(directory.endsWith('/') ? directory : `${directory}/`);

/** Whether the file reads `prefix` or any key under it. */
export const readsPrefix = ({ report }: RenderedFile, prefix: string): boolean =>
  overlapsPrefix(listKeys(report), prefix);

/** Whether the content of the file depends on the instances of a service. */
export function readsService(file: RenderedFile, name: string): boolean {
  return prefixes.value.some((prefix) => readsPrefix(file, `${prefix.replace(/\/+$/, '')}/${name}/`));
}

/** Returns undefined if none of the files has been reloaded. */
export function describeLastReload(all: readonly RenderedFile[]): string | undefined {
  const times = all.flatMap(({ reloadedAt }) => reloadedAt ?? []);
  if (times.length === 0) return undefined;
  const time = formatPastTime(Math.max(...times));
  return all.some(({ isUnconfirmed }) => isUnconfirmed)
    ? t('reload sent {time}, not confirmed', { time })
    : t('reloaded {time}', { time });
}
