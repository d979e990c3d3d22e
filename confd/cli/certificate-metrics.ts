/** The renderer's certificate metrics. Hosts are not labels, because any service can declare thousands. */
import { Gauge, type Registry } from 'prom-client';
import { CERTIFICATE_STATES } from '../../model/certificate-report.ts';
import type { SiteCertificateReport } from '../routes/https/site-certificates.ts';

export function addCertificateMetrics(registry: Registry, read: () => SiteCertificateReport | undefined): void {
  const registers = [registry];
  new Gauge({
    name: 'roster_confd_certificate_problems',
    help: 'Number of missing, expiring, expired or unserved certificates, and of unusable certificate files and records.',
    registers,
    collect() {
      this.set(read()?.problems.length ?? 0);
    },
  });
  new Gauge({
    name: 'roster_confd_certificates',
    help: 'Number of hosts and wildcards that have or need a certificate, by state.',
    labelNames: ['state'],
    registers,
    collect() {
      const entries = read()?.entries ?? [];
      for (const state of CERTIFICATE_STATES)
        this.set({ state }, entries.filter((each) => each.state === state).length);
    },
  });
  new Gauge({
    name: 'roster_confd_certificate_earliest_expiry_timestamp_seconds',
    help: 'Unix time at which the first certificate of a routed host expires, by source.',
    labelNames: ['source'],
    registers,
    collect() {
      this.reset();
      const inUse = read()?.entries.filter(({ state }) => state !== 'unused') ?? [];
      for (const { source, expiresMs } of inUse.sort((a, b) => (b.expiresMs ?? 0) - (a.expiresMs ?? 0)))
        if (source !== undefined && expiresMs !== undefined) this.set({ source }, expiresMs / 1_000);
    },
  });
}
