/** The certificates of the proxy that a file configures, with problems first. */
import type { JSX } from 'preact';
import { CERTIFICATE_STATES, isCertificateProblem } from '../../../model/certificate-report.ts';
import { CertificateBadge, CertificateReasons } from '../../fleet/certificate-state.tsx';
import { listFileCertificates } from '../../fleet/certificates.ts';
import type { RenderedFile } from '../../fleet/files.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';

const SHOWN_CERTIFICATES_MAX = 20;

export function FileCertificates({ file }: { file: RenderedFile }): JSX.Element | null {
  const { certificates: report, certificateProblems = [] } = file.report?.routing ?? {};
  const all = listFileCertificates(file).sort(
    (a, b) => CERTIFICATE_STATES.indexOf(a.state) - CERTIFICATE_STATES.indexOf(b.state),
  );
  // The sentences repeat the entries, unless a file or record is unusable.
  const repeated = report?.entries.filter(({ state }) => isCertificateProblem(state)).length ?? 0;
  const sentences = certificateProblems.length > repeated ? certificateProblems : [];
  if (all.length + sentences.length === 0) return null;
  const more = Math.max(0, all.length - SHOWN_CERTIFICATES_MAX) + (report?.omitted ?? 0);
  return (
    <section class="part" aria-label={t('Certificates')}>
      <h2>{t('Certificates')}</h2>
      {sentences.length === 0 ? null : <pre class="words mono">{sentences.map(escapeInvisible).join('\n')}</pre>}
      <ul class="uses certificates">
        {all.slice(0, SHOWN_CERTIFICATES_MAX).map((status) => (
          <li key={status.name}>
            <code>{escapeInvisible(status.name)}</code>
            <CertificateBadge status={status} />
            <CertificateReasons status={status} />
          </li>
        ))}
      </ul>
      {more === 0 ? null : <p class="soft">{t('and {n} more', { n: more })}</p>}
    </section>
  );
}
