/**
 * Keeps a certificate that the proxy rejects out of its configuration, where it would block every other change. Proxies
 * differ in what they accept, so the installed one decides.
 */
import { digest } from './digest.ts';

/** The rejection may have had another cause. */
const RECHECK_MS = 600_000;

/** Resolves with the proxy's complaint about the certificates. Rejects if it reaches no verdict. */
export type CertificateCheck = (pems: readonly string[]) => Promise<string | undefined>;

interface Verdict {
  readonly complaint: string | undefined;
  readonly untilMs: number;
}

export class CertificateScreen {
  /** By digest. */
  #verdicts = new Map<string, Verdict>();

  /** Returns the complaint about each of `pems` that the proxy rejects. Never rejects. */
  async findRejected(pems: readonly string[], check: CertificateCheck): Promise<Map<string, string>> {
    const known = this.#verdicts;
    this.#verdicts = new Map();
    const unknown = pems.filter((pem) => {
      const verdict = known.get(digest(pem));
      if (verdict === undefined || verdict.untilMs <= performance.now()) return true;
      this.#verdicts.set(digest(pem), verdict);
      return false;
    });
    // Without a verdict, the check of the whole configuration decides.
    if (unknown.length > 0) await this.#bisect(unknown, check).catch(() => {});
    return new Map(
      pems.flatMap((pem) => {
        const { complaint } = this.#verdicts.get(digest(pem)) ?? {};
        return complaint === undefined ? [] : [[pem, complaint]];
      }),
    );
  }

  async #bisect(pems: readonly string[], check: CertificateCheck, isFirst = true): Promise<void> {
    const complaint = await check(pems);
    // A proxy that also complains without certificates has another problem.
    if (complaint !== undefined && isFirst && (await check([])) !== undefined) return;
    if (complaint === undefined || pems.length === 1) {
      const untilMs = complaint === undefined ? Number.POSITIVE_INFINITY : performance.now() + RECHECK_MS;
      for (const pem of pems) this.#verdicts.set(digest(pem), { complaint, untilMs });
      return;
    }
    const middle = Math.floor(pems.length / 2);
    for (const half of [pems.slice(0, middle), pems.slice(middle)]) await this.#bisect(half, check, false);
  }
}
