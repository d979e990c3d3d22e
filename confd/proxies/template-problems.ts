/** Words what is wrong with a proxy's template and its include files. */
import { REPORTED_ITEMS_MAX, type UnservedHost } from '../../model/routing-report.ts';
import type { RoutedSite } from '../templates/sources/routes.ts';
import { listIncludeNames } from './common/sites.ts';
import { ALL_HOSTS, GLOBAL, hasIncludeFiles, type Includes, resolveInclude } from './includes/include-files.ts';
import { type ProxyTarget, resolveIncludeDir } from './proxy-target.ts';

export const describeStaleSettings = ({ src }: ProxyTarget): string =>
  `${src} was copied with other values of --trusted-proxies or --https-redirect, which still apply; write it again, or delete it`;

/** For a template that does not apply include files. Returns undefined if there are none. */
export function describeIgnoredIncludes({ src, proxy }: ProxyTarget): string | undefined {
  const directory = resolveIncludeDir(src);
  if (!hasIncludeFiles(directory)) return undefined;
  const cause =
    proxy === undefined
      ? 'the resource has no proxy settings; run roster init renderer --proxy'
      : `${src} does not apply them; delete it to use the built-in template`;
  return `the files in ${directory} are ignored, because ${cause}`;
}

export function listBlockedHosts(
  { src }: ProxyTarget,
  sites: readonly RoutedSite[],
  includes: Includes,
): UnservedHost[] {
  const { blocked } = includes;
  if (blocked.size === 0) return [];
  const explain = (name: string): string =>
    `it answers 503, because ${resolveInclude(resolveIncludeDir(src), name)} is unusable`;
  const general = [GLOBAL, ALL_HOSTS].find((name) => blocked.has(name));
  if (general !== undefined) return [{ reason: explain(general) }];
  const hosts = sites.flatMap(({ host }) => {
    const name = listIncludeNames(host).find((each) => blocked.has(each));
    return name === undefined ? [] : { host, reason: explain(name) };
  });
  return hosts.length <= REPORTED_ITEMS_MAX
    ? hosts
    : [{ reason: 'many hosts answer 503, because of unusable include files' }];
}

export const summarizeProblems = ([first, ...others]: readonly string[]): string | undefined =>
  others.length === 0 ? first : `${first} (and ${others.length} more; see the log)`;
