/** When a host needs a certificate. */
import type { RenewalWindow } from '../../../lib/acme/authority.ts';
import type { StoredCertificate } from '../../../model/certificates/records.ts';
import type { Version } from '../../../model/certificates/register.ts';
import { findDueTime, type Validity } from '../../../model/certificates/validity.ts';
import type { ActionResult } from './actions.ts';
import type { Round } from './round.ts';
import { chooseRenewalTime, type IssuerTiming } from './timing.ts';

/** Whether a certificate that Roster does not renew is in effect and not due. */
export function isCovered(round: Round, external: readonly Validity[]): boolean {
  return external.some((validity) => validity.validFromMs <= round.nowMs && round.waitsUntil(findDueTime(validity)));
}

interface Advice {
  readonly versionId: string;
  readonly window: RenewalWindow | undefined;
  readonly staleAtMs: number;
}

/** Follows the CA's suggestions (RFC 9773) for one host. */
export class Renewal {
  #advice: Advice | undefined;

  /** Also asks the CA for a suggestion when the last one is stale. */
  isDue(round: Round, host: string, current: (StoredCertificate & Version) | undefined, phase: number): boolean {
    if (current?.directory !== round.settings.directory || current.validToMs < round.nowMs) return true;
    if (current.isRevoked) return true;
    const advice = this.#findAdvice(current.id);
    if (!round.waitsUntil(advice?.staleAtMs ?? 0))
      round.take({ kind: 'advise', host, versionId: current.id, pem: current.pem });
    return advice !== undefined && !round.waitsUntil(chooseRenewalTime(current, advice.window, phase));
  }

  /** The CA's identifier of a certificate, if the CA knows the certificate. */
  findCertificateId(versionId: string): string | undefined {
    return this.#findAdvice(versionId)?.window?.certificateId;
  }

  record(versionId: string, { window, error }: ActionResult, nowMs: number, timing: IssuerTiming): void {
    const staleAtMs = nowMs + timing.betweenAdvice((window ?? error)?.retryAfterMs);
    this.#advice = { versionId, window: error ? this.#findAdvice(versionId)?.window : window, staleAtMs };
  }

  #findAdvice(versionId: string): Advice | undefined {
    return this.#advice?.versionId === versionId ? this.#advice : undefined;
  }
}
