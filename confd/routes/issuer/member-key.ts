/** A renderer's leased records in its group. */
import { randomUUID } from 'node:crypto';
import type { RecordCipher } from '../../../client/certificates/record-cipher.ts';
import type { EtcdClient } from '../../../client/kv/api.ts';
import { ManagedKeys } from '../../../client/presence/kept-keys.ts';
import type { DesiredKeys } from '../../../client/presence/lease-writer.ts';
import type { RecordPath } from '../../../model/certificates/record-keys.ts';
import type { CertificateGroupMember } from '../../../model/certificates/records.ts';

/** Short enough for certificates that last only minutes. */
const CANDIDACY_TTL_SECONDS = 10;
const VOTE_TTL_SECONDS = 86_400;

export const VOTES_PATH = 'members/votes/';

export class MemberKey extends ManagedKeys {
  readonly path: RecordPath<'members'>;
  protected override readonly title = "the renderer's record in its certificate group";
  readonly #key: string;
  #written: { readonly text: string; readonly cipher: RecordCipher; readonly value: Uint8Array } | undefined;

  private constructor(client: EtcdClient, prefix: string, path: RecordPath<'members'>, ttlSeconds: number) {
    super(client, { ttlSeconds });
    this.path = path;
    this.#key = prefix + path;
  }

  /** Stands for election, and says which challenges the renderer's proxy can answer. */
  static forCandidacy(client: EtcdClient, prefix: string): MemberKey {
    return new MemberKey(client, prefix, `members/${randomUUID()}`, CANDIDACY_TTL_SECONDS);
  }

  /** Names the node's CA. After {@link leave}, it lasts for up to a day, or until the node's next renderer replaces it. */
  static forVote(client: EtcdClient, prefix: string, node: string): MemberKey {
    return new MemberKey(client, prefix, `${VOTES_PATH}${encodeURIComponent(node)}`, VOTE_TTL_SECONDS);
  }

  update(content: CertificateGroupMember, cipher: RecordCipher): void {
    const text = JSON.stringify(content);
    if (text === this.#written?.text && cipher === this.#written.cipher) return;
    this.#written = { text, cipher, value: Buffer.from(cipher.encrypt({ path: this.path, content })) };
    this.reconcile();
  }

  leave(): Promise<void> {
    return this.handOver();
  }

  protected override wanted(): DesiredKeys {
    return new Map([[this.#key, this.#written?.value]]);
  }

  /** The owner reads {@link problem}. */
  protected override reportProblem(): void {}
}
