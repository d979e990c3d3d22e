/** Orders certificates by their start of validity, which has a resolution of one second. */
import type { X509Certificate } from 'node:crypto';
import { sleep } from '../../../lib/async/wait.ts';
import { BACKDATE_MS } from '../../../lib/tls/trust-anchors.ts';

export const readValidFromSeconds = ({ validFrom }: X509Certificate): number => Date.parse(validFrom) / 1000;

/** The start of validity of a certificate that is issued now. */
export const computeValidFromSeconds = (): number => Math.floor((Date.now() - BACKDATE_MS) / 1000);

/** Waits until new certificates start later than `seconds`. Returns at once if that takes over a second. */
export async function waitUntilIssuingAfter(seconds: number): Promise<void> {
  while (computeValidFromSeconds() === seconds) await sleep(1000 - (Date.now() % 1000));
}
