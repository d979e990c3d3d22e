/** Finds the CAs that a group uses, and calls them with the group's keys. */
import { rootCertificates } from 'node:tls';
import { ROSTER_VERSION } from '../../../core/util/roster-version.ts';
import type { KeyHolder } from '../../../lib/acme/key-holder.ts';
import { readSmallFile } from '../../../lib/files/read-file.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { type CertificateGroupMember, isRecordOfKind } from '../../../model/certificates/records.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { findCertificate, type GroupFlags, type StoredGroupRecord } from './group-records.ts';

export interface AuthorityFlags extends GroupFlags {
  readonly acmeCaFile?: string;
}

export class GroupAuthorities {
  /** The CAs of the group's renderers and of its unexpired certificates. */
  readonly directories: readonly string[];
  readonly #members: readonly CertificateGroupMember[];
  readonly #signal: AbortSignal;
  readonly #givenCas: readonly string[];

  private constructor(all: readonly StoredGroupRecord[], givenCas: readonly string[], signal: AbortSignal) {
    this.#members = all.flatMap(({ record }) =>
      record instanceof InvalidRecord || !isRecordOfKind(record, 'members') ? [] : record.content,
    );
    const unexpired = all.flatMap((each) => findCertificate(each) ?? []).filter((each) => each.validToMs > Date.now());
    this.directories = [
      ...new Set([...this.#members, ...unexpired].flatMap(({ directory }) => directory ?? [])),
    ].sort();
    this.#givenCas = givenCas;
    this.#signal = signal;
  }

  static async open(
    { io }: Context,
    all: readonly StoredGroupRecord[],
    { acmeCaFile }: AuthorityFlags,
  ): Promise<GroupAuthorities> {
    // The flag applies to all of the group's CAs, so it must not distrust the public ones.
    const given = acmeCaFile === undefined ? [] : [String(await readSmallFile(acmeCaFile)), ...rootCertificates];
    return new GroupAuthorities(all, given, io.signal);
  }

  /** `action` completes the error message "cannot ACTION at DIRECTORY". */
  async call<T>(
    action: string,
    { directory, key }: { readonly directory: string; readonly key: string },
    work: (holder: KeyHolder) => Promise<T>,
  ): Promise<T> {
    const { KeyHolder } = await import('../../../lib/acme/key-holder.ts');
    const shared = this.#members.flatMap((member) => (member.directory === directory && member.ca) || []);
    const ca = [...new Set([...shared, ...this.#givenCas])].join('\n') || undefined;
    const userAgent = `roster/${ROSTER_VERSION} node/${process.versions.node}`;
    try {
      return await work(new KeyHolder({ directory, key, ca, userAgent, signal: this.#signal }));
    } catch (cause) {
      const error = new CommandError(`cannot ${action} at ${directory}: ${toErrorMessage(cause)}`);
      error.hint = 'run the command again on a host that reaches the CA; if the CA is not trusted, add --acme-ca-file';
      throw error;
    }
  }
}
