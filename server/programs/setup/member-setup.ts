/** Settings for this host's member, shared by `roster init member` and `roster join`. */
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { RosterError } from '../../../core/errors.ts';
import { UsageError } from '../../../core/util/usage-error.ts';
import { type Environment, toEnvVarName } from '../../../lib/flags/environment.ts';
import type { FlagTable, FlagValues } from '../../../lib/flags/table.ts';
import { flag, literal, text } from '../../../lib/flags/values.ts';
import type { Identity } from '../../config/identity.ts';
import { readServeFlags, type ServeFlags } from '../../config/serve-flags.ts';
import { MARKER_FILE, readMarker } from '../../storage/disk/marker.ts';
import {
  addressFlags,
  buildUrlSettings,
  DATA_DIR,
  formatInitialCluster,
  LOCAL_ADDRESS,
  type MemberPlan,
  RETENTION,
} from './addresses.ts';
import { checkBundle, readSubject, resolveBundleFiles, TLS_PREFIXES } from './bundle.ts';
import { fileError, setupError } from './files.ts';
import { checkListenAddress } from './listen-check.ts';
import { checkMemberUnit, grantFileOwnership, SERVICES, serviceFlags } from './services.ts';
import { SettingsFile } from './settings-file.ts';

export const memberFlags = {
  ...addressFlags,
  name: text('', 'name of this member (default: from the certificate, or the hostname)'),
  address: text(
    '',
    `address that other hosts use to reach this member (default: from the certificate, or ${LOCAL_ADDRESS})`,
  ),
  'data-dir': literal(
    '',
    `data directory; the packaged unit needs ReadWritePaths= for another location (default: the current setting, or ${DATA_DIR})`,
  ),
  'client-cert-optional': flag(
    false,
    'with --tls, also accept clients that have a token or password but no certificate',
  ),
  ...serviceFlags,
} as const satisfies FlagTable;

type MemberFlags = FlagValues<typeof memberFlags>;

/** Fills in the name and address from the certificate. */
export function resolveNameAndAddress({ name, address, tls }: MemberFlags): { name: string; address: string } {
  const holder = tls === '' ? undefined : readSubject(tls);
  if (holder !== undefined) checkBundle(tls, 'member');
  if (/[,=]/.test(name)) throw new UsageError('a member name cannot contain "," or "="');
  return { name: name || holder?.name || hostname(), address: address || holder?.hosts[0] || LOCAL_ADDRESS };
}

export class MemberSetup {
  readonly file: SettingsFile;
  readonly isPackaged: boolean;
  readonly #plan: MemberPlan;
  readonly #tlsDirectory: string;

  /** `members` maps names to addresses, and includes this member. Writes nothing. */
  constructor(values: MemberFlags, name: string, members: MemberPlan['members']) {
    const { tls, 'client-port': clientPort, 'peer-port': peerPort, 'listen-address': listenAddress } = values;
    if (clientPort === peerPort) throw new UsageError('--client-port and --peer-port must differ');
    if (values['client-cert-optional'] && tls === '') throw new UsageError('--client-cert-optional requires --tls');
    if (tls !== '') checkBundle(tls, 'member', members.get(name));
    this.isPackaged = values.output === '';
    if (this.isPackaged) checkMemberUnit();
    this.file = new SettingsFile(resolve(values.output || SERVICES.member.settings));
    if (tls === '') this.file.rejectTlsRemoval();
    const dataDir = resolve(values['data-dir'] || this.file.variables.ETCD_DATA_DIR || DATA_DIR);
    this.#plan = { name, members, listenAddress, dataDir, clientPort, peerPort, scheme: tls === '' ? 'http' : 'https' };
    this.#tlsDirectory = tls;
    const settings = { name, 'data-dir': dataDir, 'config-file': undefined, ...buildUrlSettings(this.#plan) };
    this.file.set(toVariables({ ...settings, ...buildTlsSettings(tls) }), values);
    if (values['client-cert-optional']) this.file.set({ ETCD_CLIENT_CERT_OPTIONAL: 'true' }, values);
  }

  /** The flags that the member would start with. Throws a UsageError if they are invalid. */
  get flags(): ServeFlags {
    return readServeFlags([], this.file.variables);
  }

  /** Returns undefined if no member has started in the data directory. */
  readIdentity(): Identity | undefined {
    const path = join(this.#plan.dataDir, MARKER_FILE);
    try {
      return readMarker(path)?.identity;
    } catch (error) {
      throw error instanceof RosterError ? error : fileError('read', path, error);
    }
  }

  /** Configures this member as a founding member of a new cluster. */
  setFounders(options: { force: boolean }): void {
    if (new Set(this.#plan.members.values()).size < this.#plan.members.size) {
      throw new UsageError('two members have the same address');
    }
    this.file.set(
      { ETCD_INITIAL_CLUSTER: formatInitialCluster(this.#plan), ETCD_INITIAL_CLUSTER_STATE: 'new' },
      options,
    );
    // Compaction would delete history that an existing member was meant to keep.
    if (this.readIdentity() === undefined && this.file.variables.ETCD_AUTO_COMPACTION_MODE !== 'revision') {
      this.file.setDefault('ETCD_AUTO_COMPACTION_RETENTION', RETENTION);
    }
  }

  async save(): Promise<void> {
    if (this.flags['force-new-cluster']) throw setupError(`remove ETCD_FORCE_NEW_CLUSTER from ${this.file.path} first`);
    await checkListenAddress(this.#plan);
    const files =
      this.#tlsDirectory === ''
        ? []
        : TLS_PREFIXES.flatMap((prefix) => Object.values(resolveBundleFiles(this.#tlsDirectory, prefix)));
    if (this.isPackaged) grantFileOwnership(SERVICES.member, files);
    await this.file.save();
  }
}

function buildTlsSettings(directory: string): Environment {
  const settings = TLS_PREFIXES.flatMap((prefix) => {
    const { ca, cert, key } = resolveBundleFiles(directory, prefix);
    const values = { 'cert-file': cert, 'key-file': key, 'trusted-ca-file': ca, 'client-cert-auth': 'true' };
    return Object.entries(values).map(([name, value]) => [prefix + name, directory === '' ? undefined : value]);
  });
  return Object.fromEntries(settings);
}

function toVariables(settings: Environment): Environment {
  return Object.fromEntries(Object.entries(settings).map(([name, value]) => [toEnvVarName(name), value]));
}
