/** A renderer's leased record in its group, by which it stands for election and says which challenges it can answer. */
import { randomUUID } from 'node:crypto';
import type { RecordCipher } from '../../../client/certificates/record-cipher.ts';
import type { EtcdClient } from '../../../client/kv/api.ts';
import { ManagedKeys } from '../../../client/presence/kept-keys.ts';
import type { DesiredKeys } from '../../../client/presence/lease-writer.ts';
import type { RecordPath } from '../../../model/certificates/record-keys.ts';
import type { Member } from '../../../model/certificates/records.ts';

/** Short enough for certificates that last only minutes. */
export const MEMBER_TTL_SECONDS = 10;

export class MemberKey extends ManagedKeys {
  readonly path: RecordPath<'members'> = `members/${randomUUID()}`;
  protected override readonly title = 'the candidacy for issuer';
  readonly #key: string;
  #written: { readonly text: string; readonly cipher: RecordCipher; readonly value: Uint8Array } | undefined;

  constructor(client: EtcdClient, prefix: string) {
    super(client, { ttlSeconds: MEMBER_TTL_SECONDS });
    this.#key = prefix + this.path;
  }

  update(content: Member, cipher: RecordCipher): void {
    const text = JSON.stringify(content);
    if (text === this.#written?.text && cipher === this.#written.cipher) return;
    this.#written = { text, cipher, value: Buffer.from(cipher.encrypt({ path: this.path, content })) };
    this.reconcile();
  }

  protected override wanted(): DesiredKeys {
    return new Map([[this.#key, this.#written?.value]]);
  }

  /** The owner reads {@link problem}. */
  protected override reportProblem(): void {}
}
