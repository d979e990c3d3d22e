/**
 * Parses --initial-cluster, the member list for the first start, and checks that it includes this member. As in etcd,
 * the flag is used only while the data directory is empty. After that, membership is read from the data directory.
 */
import { UsageError } from '../../core/util/usage-error.ts';
import { checkUrl } from '../../lib/flags/values.ts';
import { computeMemberId } from './identity.ts';

export interface InitialMember {
  /** The member's ID in a new cluster. */
  readonly id: bigint;
  readonly name: string;
  /** Sorted. */
  readonly peerUrls: readonly string[];
}

/** The subset of flags that this module reads. */
export interface InitialFlags {
  readonly name: string;
  readonly 'initial-cluster': string;
  readonly 'initial-cluster-token': string;
  readonly 'initial-advertise-peer-urls': readonly string[];
}

/** Parses `name=url,name=url,...` into names and peer URLs. A name may occur several times. Throws UsageError. */
export function parseInitialCluster(value: string): Map<string, string[]> {
  const members = new Map<string, string[]>();
  for (const part of value.split(',')) {
    const at = part.indexOf('=');
    if (at <= 0)
      throw new UsageError(`--initial-cluster: ${JSON.stringify(part)} must have the form name=http://host:port`);
    const name = part.slice(0, at).trim();
    members.set(name, [...(members.get(name) ?? []), checkUrl(part.slice(at + 1).trim())]);
  }
  return members;
}

/**
 * Returns the initial members and this member's entry. Throws a UsageError with etcd's message (config.ServerConfig,
 * VerifyBootstrap) if this member's name is missing, a URL is duplicated, or the advertised URLs do not match.
 */
export function resolveInitialMembers(flags: InitialFlags): { members: InitialMember[]; self: InitialMember } {
  const token = flags['initial-cluster-token'];
  const members = [...parseInitialCluster(flags['initial-cluster'])].map(([name, urls]) => {
    const peerUrls = urls.sort();
    return { id: computeMemberId(peerUrls, token), name, peerUrls };
  });
  const own = members.find(({ name }) => name === flags.name);
  if (own === undefined) {
    throw new UsageError(
      `couldn't find local name "${flags.name}" in the initial cluster configuration: add ${flags.name}=${flags['initial-advertise-peer-urls'][0]} to --initial-cluster`,
    );
  }
  const urls = members.flatMap(({ peerUrls }) => peerUrls);
  if (new Set(urls).size < urls.length) {
    throw new UsageError(`initial cluster ${flags['initial-cluster']} has duplicate url`);
  }
  checkAdvertisedUrls(flags, own);
  return { members, self: own };
}

function checkAdvertisedUrls(flags: InitialFlags, own: InitialMember): void {
  const advertised = flags['initial-advertise-peer-urls'];
  const formatEntries = (urls: readonly string[]) => urls.map((url) => `${own.name}=${url}`).join(',');
  const unknown = own.peerUrls.filter((url) => !advertised.includes(url));
  if (unknown.length > 0) {
    throw new UsageError(
      `--initial-cluster has ${formatEntries(unknown)} but missing from --initial-advertise-peer-urls=${advertised.join(',')}`,
    );
  }
  const missing = advertised.filter((url) => !own.peerUrls.includes(url));
  if (missing.length > 0) {
    throw new UsageError(
      `--initial-advertise-peer-urls has ${formatEntries(missing)} but missing from --initial-cluster=${flags['initial-cluster']}`,
    );
  }
}
