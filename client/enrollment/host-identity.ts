/** A program's name, secret and trusted CAs, combined from its join token and its state directory. */
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { formatHostName } from '../../core/wire/credentials.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { readJoinFile } from '../credentials/credential-files.ts';
import type { JoinSettings, JoinToken } from '../credentials/join-token.ts';
import type { ManagedTlsOptions } from '../transport/tls.ts';
import { type Authorities, formatAuthorities } from './ca-bundle.ts';
import {
  digestParts,
  type HostSecret,
  hasSecret,
  loadCluster,
  loadOrCreateSecret,
  type SavedCluster,
  saveCluster,
} from './host-state.ts';
import { readDefaultNodeName, saveDefaultNodeName } from './node-name.ts';

/** Matches no server. Omitting the CAs would select the system's. */
const NO_AUTHORITY = '-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n';
const DIRECTORY_DIGITS = 6;

export interface HostOptions {
  readonly joinFile: string;
  readonly stateDir: string;
  /** Defaults to the hostname, unless the program has enrolled only under another name. */
  readonly node?: string | undefined;
  readonly program: 'agent' | 'renderer' | 'exec' | 'backup';
  readonly log: Logger;
}

export class HostIdentity {
  readonly name: string;
  readonly credential: HostSecret;
  readonly tls: ManagedTlsOptions = {
    reload: () => ({ ca: formatAuthorities(this.authorities) || NO_AUTHORITY }),
    unknownCaRemedy: 'if the CA was rotated, restart with a new join token',
  };
  readonly #options: HostOptions;
  readonly #node: string;
  readonly #clusterPath: string;
  #rereadToken: (() => JoinToken) | undefined;
  #cluster: SavedCluster;
  #saved: SavedCluster | undefined;
  #hasSaveFailed = false;
  #nameSaved: Promise<void> | undefined;
  #lacksPinnedCa: boolean;

  /** Throws a RosterError if the state directory is unusable, or if the join file is and the host has not joined yet. */
  constructor(options: HostOptions) {
    this.#options = options;
    this.#clusterPath = join(options.stateDir, `cluster-${options.program}`);
    const saved = loadCluster(this.#clusterPath);
    this.#node = options.node ?? chooseDefaultNode(options, saved);
    this.name = chooseName(this.#node, options);
    const settings = this.#readSettings(saved);
    const { caFingerprints } = settings;
    // After a rotation, the same token must not make the host trust the retired CA again.
    const hasSamePins = isDeepStrictEqual(caFingerprints, saved?.settings.caFingerprints);
    const missing = hasSamePins ? [] : caFingerprints.filter((each) => !saved?.authorities.has(each));
    // A token for an unrelated CA may belong to another cluster, which must not learn this one's secret.
    const known = missing.length < caFingerprints.length ? saved : undefined;
    this.#cluster = { id: digestParts(caFingerprints), authorities: new Map(), ...known, settings };
    this.#saved = saved;
    this.#lacksPinnedCa = missing.length > 0;
    this.credential = loadOrCreateSecret(options.stateDir, this.#cluster, this.name);
  }

  get settings(): JoinSettings {
    return this.#cluster.settings;
  }

  /** Empty until a server has offered a CA that the join token pins. */
  get authorities(): Authorities {
    return this.#cluster.authorities;
  }

  /** Whether the join token is newer than the saved CAs. */
  get lacksPinnedCa(): boolean {
    return this.#lacksPinnedCa;
  }

  /** Rereads the file, which may have been replaced. Returns undefined if it has no token for this host's pool. */
  readJoinSecret(): string | undefined {
    try {
      const { user, secret } = this.#readToken();
      return user === this.settings.user ? secret : undefined;
    } catch {
      return undefined;
    }
  }

  /** Applies to new connections. Never rejects. */
  async trust(authorities: Authorities): Promise<void> {
    const cluster = { ...this.#cluster, authorities };
    this.#cluster = cluster;
    this.#lacksPinnedCa = false;
    if (isDeepStrictEqual(cluster, this.#saved)) return;
    try {
      await saveCluster(this.#clusterPath, cluster);
      this.#saved = cluster;
      this.#hasSaveFailed = false;
    } catch (error) {
      const reason = toErrorMessage(error);
      if (!this.#hasSaveFailed) this.#options.log.warn({ reason }, "cannot save the cluster's CA; check --state-dir");
      this.#hasSaveFailed = true;
    }
  }

  /** Call it once the cluster has accepted the name; until then, renaming the host must take effect. Never rejects. */
  async keepName(): Promise<void> {
    if (this.#options.program === 'agent') return;
    this.#nameSaved ??= saveDefaultNodeName(this.#options, this.#node).catch((error: unknown) => {
      this.#options.log.warn({ reason: toErrorMessage(error) }, 'cannot save the node name; check --state-dir');
    });
    await this.#nameSaved;
  }

  /** The CAs that the host would still trust after a restart. */
  get savedAuthorities(): Authorities {
    return this.#saved?.authorities ?? new Map();
  }

  #readSettings(saved: SavedCluster | undefined): JoinSettings {
    try {
      const { secret: _secret, ...settings } = this.#readToken();
      return settings;
    } catch (error) {
      if (saved === undefined) throw error;
      this.#options.log.warn({ reason: toErrorMessage(error) }, 'using the saved host credential without a join token');
      return saved.settings;
    }
  }

  #readToken(): JoinToken {
    const { joinFile, log } = this.#options;
    this.#rereadToken ??= readJoinFile(joinFile, { onProblem: (message) => log.warn({}, message) });
    return this.#rereadToken();
  }
}

/** Containers that share a state directory may each have a credential in it, and must remain separately revocable. */
function chooseDefaultNode(options: HostOptions, cluster: SavedCluster | undefined): string {
  const host = hostname();
  const isEnrolled = cluster !== undefined && hasSecret(options.stateDir, cluster, chooseName(host, options));
  return isEnrolled ? host : readDefaultNodeName(options);
}

/** The programs of a host cannot read each other's state directories, so each directory has its own credential. */
function chooseName(node: string, { program, stateDir }: HostOptions): string {
  if (node.includes('/')) throw otherError(GrpcStatus.INVALID_ARGUMENT, 'a node name with a slash cannot enroll');
  if (program === 'agent') return node;
  return formatHostName(node, `${program}-${digestParts([resolve(stateDir)]).slice(0, DIRECTORY_DIGITS)}`);
}
