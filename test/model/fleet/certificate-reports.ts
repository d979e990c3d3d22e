/** Builds the reports of load balancers. */
import type { CertificateEntry, CertificateReport } from '../../../model/certificate-report.ts';
import { formatPublishedKey, type PublishedTemplate } from '../../../model/renderer-report.ts';
import { DEFAULT_POLICY } from '../../../model/routes/policy.ts';
import type { Keys } from './keys.ts';

export const buildValidEntry = (name: string, fields: Partial<CertificateEntry> = {}): CertificateEntry => ({
  name,
  state: 'valid',
  source: 'acme',
  expiresMs: Date.now() + 89.5 * 86_400_000,
  isServed: true,
  ...fields,
});

/** Without `fields`, the report does not cover certificates. */
export function buildReportKeys(node: string, fields?: Partial<CertificateReport>, problems: string[] = []): Keys {
  const certificates = fields && { group: 'default', access: 'granted' as const, entries: [], omitted: 0, ...fields };
  const record: PublishedTemplate = {
    resource: 'r.toml',
    dest: '/lb.conf',
    prefixes: [],
    reloads: 1,
    state: 'ok',
    services: {},
    otherServices: {},
    routing: {
      policy: DEFAULT_POLICY,
      retained: [],
      held: [],
      refused: [],
      certificateProblems: problems,
      certificates,
    },
  };
  return { [formatPublishedKey(node, 'r.toml')]: JSON.stringify(record) };
}
