import type { JSX } from 'preact';
import { getFileName } from '../../fleet/files.ts';
import { buildHref } from '../../routing/route.ts';
import { type Bytes, fromText } from '../../store/bytes.ts';
import { pluralize, t } from '../../text/text.ts';
import { useDependentFiles, useDependentServices } from './key-readers.ts';

/** Lists the rendered files that use this key and the services that read it directly. */
export function KeyConsumers({ name }: { name: Bytes }): JSX.Element | null {
  const [files, services] = [useDependentFiles(name), useDependentServices(name)];
  if (files.length + services.length === 0) return null;
  return (
    <section class="part">
      <h2>{t('Used by')}</h2>
      <ul class="readers">
        {files.map((file) => (
          <li key={file.id}>
            <a href={buildHref('files', file.id)} title={file.path}>
              {getFileName(file)}
            </a>
            <span>{[file.host, ...(file.program === undefined ? [] : [file.program])].join(t(', '))}</span>
          </li>
        ))}
        {services.map(({ name: service, instances }) => (
          <li key={service}>
            <a href={buildHref('services', fromText(service))}>{service}</a>
            <span>{pluralize(instances.length, '{n} instance', '{n} instances')}</span>
          </li>
        ))}
      </ul>
    </section>
  );
}
