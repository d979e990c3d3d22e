/**
 * Keeps a certificate that the proxy rejects out of its configuration, where it would block every other change. Proxies
 * differ in what they accept, so the installed one decides.
 */
import { digest } from './digest.ts';

/** A rejection may have had another cause, so it is checked again, with backoff. */
const RECHECK_MS_MIN = 5_000;
const RECHECK_MS_MAX = 600_000;

/** Resolves with the proxy's complaint about the certificates. Rejects if it reaches no verdict. */
export type CertificateCheck = (pems: readonly string[]) => Promise<string | undefined>;

interface Verdict {
  readonly complaint: string | undefined;
  readonly untilMs: number;
  readonly delayMs: number;
}

export class CertificateScreen {
  /** By digest. */
  #verdicts = new Map<string, Verdict>();

  /** Returns the complaint about each of `pems` that the proxy rejects. Never rejects. */
  async findRejected(pems: readonly string[], check: CertificateCheck): Promise<Map<string, string>> {
    const wanted = new Set(pems.map(digest));
    for (const key of this.#verdicts.keys()) if (!wanted.has(key)) this.#verdicts.delete(key);
    const unknown = pems.filter((pem) => (this.#verdicts.get(digest(pem))?.untilMs ?? 0) <= performance.now());
    // Without a verdict, the check of the whole configuration decides.
    if (unknown.length > 0) await this.#bisect(unknown, check).catch(() => {});
    return new Map(
      pems.flatMap((pem) => {
        const { complaint } = this.#verdicts.get(digest(pem)) ?? {};
        return complaint === undefined ? [] : [[pem, complaint]];
      }),
    );
  }

  #record(key: string, complaint: string | undefined): void {
    const delayMs = Math.min(Math.max(2 * (this.#verdicts.get(key)?.delayMs ?? 0), RECHECK_MS_MIN), RECHECK_MS_MAX);
    const untilMs = complaint === undefined ? Number.POSITIVE_INFINITY : performance.now() + delayMs;
    this.#verdicts.set(key, { complaint, untilMs, delayMs });
  }

  async #bisect(pems: readonly string[], check: CertificateCheck, isFirst = true): Promise<void> {
    const complaint = await check(pems);
    // A proxy that also complains without certificates has another problem.
    if (complaint !== undefined && isFirst && (await check([])) !== undefined) return;
    if (complaint === undefined || pems.length === 1) {
      for (const pem of pems) this.#record(digest(pem), complaint);
      return;
    }
    const middle = Math.floor(pems.length / 2);
    for (const half of [pems.slice(0, middle), pems.slice(middle)]) await this.#bisect(half, check, false);
  }
}
