/**
 * Behavior that changed between etcd versions. etcd logs a request before validating it, so the log alone does not show
 * whether the request was accepted. A data directory records the minor version but not the patch version.
 */
import { conversionError } from './conversion-error.ts';

const NEVER = Number.POSITIVE_INFINITY;
const OLDEST_MINOR = 4;
/** From this minor version on, etcd has no v2 API and its database is the source of truth for membership. */
const V3_ONLY_MINOR = 6;

/** The first patch version with each rule, for 3.4, 3.5, and so on. Later minor versions always have it. */
const FIRST_PATCH_BY_RULE = {
  'rejects a TTL update of a v2 directory': [NEVER],
  'treats an empty password as no password': [NEVER],
  'checks permissions during an alarm': [NEVER, NEVER],
  'rejects a permission with an empty key range': [25, 8],
  'lets root use any lease with an outdated token': [27, 10],
  'checks permissions in nested transactions': [42, 28, 9],
  'checks the lease and prev_kv of a put in a transaction': [44, 30, 11],
  'rejects nested puts during a NOSPACE alarm': [NEVER, 33, 14, 1, 0],
} as const satisfies Record<string, readonly number[]>;

export type VersionRule = keyof typeof FIRST_PATCH_BY_RULE;

export interface ExactVersion {
  readonly minor: number;
  readonly patch: number;
}

/** Parses `3.MINOR.PATCH`. A prerelease sorts before its patch version. */
export function parseVersion(text: string): ExactVersion | undefined {
  const [, minor, patch, pre] = /^v?3\.(\d+)\.(\d+)(-(?:alpha|beta|rc).*)?$/.exec(text) ?? [];
  return minor === undefined ? undefined : { minor: Number(minor), patch: Number(patch) - (pre === undefined ? 0 : 1) };
}

export class EtcdVersion {
  /** Below OLDEST_MINOR if the cluster has not recorded its version yet. */
  readonly #minor: number;
  readonly #exactVersion: ExactVersion | undefined;

  /** `recorded` is the cluster version stored in the directory. `exact` comes from --etcd-version. */
  constructor(recorded: string, exact: ExactVersion | undefined) {
    this.#minor = parseVersion(recorded)?.minor ?? 0;
    this.#exactVersion = exact;
    if (exact === undefined || this.#minor < OLDEST_MINOR) return;
    // During a rolling upgrade, a member is one minor version ahead of its cluster.
    if (exact.minor !== this.#minor && exact.minor !== this.#minor + 1) {
      throw conversionError(
        `--etcd-version specifies etcd 3.${exact.minor}, but the directory was written by etcd 3.${this.#minor}`,
      );
    }
  }

  get hasV2Store(): boolean {
    return this.#minor < V3_ONLY_MINOR;
  }

  /**
   * Whether etcd follows `rule`. Throws a RosterError if that cannot be determined, so call this only when it decides
   * the outcome of entry `index`.
   */
  has(rule: VersionRule, index: number): boolean {
    const minor = this.#exactVersion?.minor ?? this.#minor;
    const patches: readonly number[] = FIRST_PATCH_BY_RULE[rule];
    const first = patches[minor - OLDEST_MINOR];
    if (minor >= OLDEST_MINOR && first === undefined) return true;
    if (first === NEVER) return false;
    if (this.#exactVersion !== undefined) return this.#exactVersion.patch >= (first ?? NEVER);
    throw conversionError(
      `cannot determine whether etcd accepted log entry ${index}: it depends on whether etcd ${rule}, and the directory does not record the exact etcd version. Run roster convert with --etcd-version, set to the version that \`etcd --version\` prints`,
    );
  }
}
