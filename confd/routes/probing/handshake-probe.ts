/** Checks which certificate the proxy presents for each host. */

import type { X509Certificate } from 'node:crypto';
import { addAbortSignal } from 'node:stream';
import { connect } from 'node:tls';
import type { Validity } from '../../../model/certificates/validity.ts';
import { digest } from '../certificates/digest.ts';
import {
  describeUnreachable,
  HostProbe,
  PROBE_TIMEOUT_MS,
  type ProbeFailure,
  type ProbeTiming,
  toProbedName,
} from './host-probe.ts';

/** The answer for a host whose certificate Caddy manages. */
export const ANY_CERTIFICATE = '*';

/** Caddy may first have to obtain the certificate. */
const TIMING: ProbeTiming = { intervalMs: 5_000, retryMs: 500, graceMs: 30_000 };

/** Identifies the first certificate in `pem`, which must be in OpenSSL's own formatting. */
export const identifyLeaf = (pem: string): string => digest(pem.slice(0, pem.indexOf('-----END')));

export class HandshakeProbe extends HostProbe {
  readonly #port: number;
  readonly #seen = new Map<string, Validity>();

  /** The proxy listens on `port` at 127.0.0.1. */
  constructor(port: number, onChange: () => void, timing = TIMING) {
    super(timing, onChange);
    this.#port = port;
  }

  /** A host with a new certificate gets a new grace period, even if it was failing. */
  override update(answers: ReadonlyMap<string, readonly string[]>): void {
    const unchanged = new Map([...answers].filter(([host, own]) => own.join() === this.getAnswers(host).join()));
    for (const host of this.#seen.keys()) if (!unchanged.has(host)) this.#seen.delete(host);
    super.update(unchanged);
    super.update(answers);
  }

  /** That of the last expected certificate that the proxy presented. */
  findValidity(host: string): Validity | undefined {
    return this.#seen.get(host);
  }

  protected override probe(host: string): Promise<ProbeFailure | undefined> {
    return new Promise((resolve) => {
      // The certificate is compared instead of verified, because its CA may be private.
      const target = { host: '127.0.0.1', port: this.#port, servername: toProbedName(host), rejectUnauthorized: false };
      const socket = connect(target, () => {
        resolve(this.#judge(host, socket.getPeerX509Certificate()));
        socket.end().resume();
      });
      addAbortSignal(AbortSignal.timeout(PROBE_TIMEOUT_MS), socket).on('error', (error: NodeJS.ErrnoException) => {
        const isRejected = /^(?:ERR_SSL|ECONNRESET|EPROTO)/.test(error.code ?? '');
        resolve(isRejected ? { reason: 'the handshake fails', isUnreachable: false } : describeUnreachable(error));
      });
    });
  }

  #judge(host: string, certificate: X509Certificate | undefined): ProbeFailure | undefined {
    const answers = this.getAnswers(host);
    const isExpected = answers.includes(ANY_CERTIFICATE)
      ? certificate?.checkHost(toProbedName(host)) !== undefined
      : answers.includes(identifyLeaf(String(certificate)));
    if (certificate === undefined || !isExpected) {
      const reason = 'the proxy presents another certificate; it has not reloaded, or another site serves the host';
      return { reason, isUnreachable: false };
    }
    this.#seen.set(host, {
      validFromMs: Date.parse(certificate.validFrom),
      validToMs: Date.parse(certificate.validTo),
    });
    return undefined;
  }
}
