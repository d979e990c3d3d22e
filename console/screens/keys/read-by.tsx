import type { JSX } from 'preact';
import { nameOf } from '../../fleet/files.ts';
import { address } from '../../routing/route.ts';
import { type Bytes, fromText } from '../../store/bytes.ts';
import { count, t } from '../../text/text.ts';
import { useFilesOf, useServicesOf } from './files-of-key.ts';

/** Lists the rendered files that use this key and the services that read it directly. */
export function ReadBy({ name }: { name: Bytes }): JSX.Element | null {
  const [files, services] = [useFilesOf(name), useServicesOf(name)];
  if (files.length + services.length === 0) return null;
  return (
    <section class="part">
      <h2>{t('Used by')}</h2>
      <ul class="readers">
        {files.map((file) => (
          <li key={file.id}>
            <a href={address('files', file.id)} title={file.path}>
              {nameOf(file)}
            </a>
            <span>{[file.host, ...(file.program === undefined ? [] : [file.program])].join(t(', '))}</span>
          </li>
        ))}
        {services.map(({ name: service, instances }) => (
          <li key={service}>
            <a href={address('services', fromText(service))}>{service}</a>
            <span>{count(instances.length, '{n} instance', '{n} instances')}</span>
          </li>
        ))}
      </ul>
    </section>
  );
}
