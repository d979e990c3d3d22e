/** Words what is wrong with a proxy's template and its include files. */
import { REPORTED_ITEMS_MAX, type UnservedHost } from '../../model/routing-report.ts';
import type { Refusals } from '../routes/refusals.ts';
import type { RoutedSite } from '../templates/sources/routes.ts';
import { findBlocker } from './common/sites.ts';
import { ALL_HOSTS, GLOBAL, hasIncludeFiles, type Includes, resolveInclude } from './includes/include-files.ts';
import { type ProxyTarget, resolveIncludeDir } from './proxy-target.ts';

export const describeStaleSettings = ({ src }: ProxyTarget): string =>
  `${src} was copied with other values of --trusted-proxies, --https-redirect or --proxy-log-format, which still apply; write it again, or delete it`;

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

/** Lists the hosts that answer 503 because of unusable include files, and such routes on hosts that still serve others. */
export function listBlocked(
  { src }: ProxyTarget,
  sites: readonly RoutedSite[],
  includes: Includes,
): { hosts: UnservedHost[]; routes: Refusals } {
  const routes = new Map<string, string>();
  if (includes.blocked.size === 0) return { hosts: [], routes };
  const describe = (name: string): string => `${resolveInclude(resolveIncludeDir(src), name)} is unusable`;
  const explain = (name: string): string => `it answers 503, because ${describe(name)}`;
  const hosts: UnservedHost[] = [];
  let sparesAny = false;
  for (const { host, routes: all } of sites) {
    const own = all.filter(({ inherited }) => !inherited);
    const blockers = own.map((route) => findBlocker(includes, host, route));
    sparesAny ||= blockers.includes(undefined);
    if (host !== '' && own.length > 0 && !blockers.includes(undefined))
      hosts.push({ host, reason: explain(blockers[0]!) });
    else for (const [at, name] of blockers.entries()) if (name !== undefined) routes.set(own[at]!.name, describe(name));
  }
  const general = [GLOBAL, ALL_HOSTS].find((name) => includes.blocked.has(name));
  if (general !== undefined && !sparesAny) return { hosts: [{ reason: explain(general) }], routes: new Map() };
  const many = [{ reason: 'many hosts answer 503, because of unusable include files' }];
  return { hosts: hosts.length <= REPORTED_ITEMS_MAX ? hosts : many, routes };
}

export const summarizeProblems = ([first, ...others]: readonly string[]): string | undefined =>
  others.length === 0 ? first : `${first} (and ${others.length} more; see the log)`;
