/** Finds a key's readers: rendered files, and services that report reading it. */
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { useEffect, useMemo } from 'preact/hooks';
import { readsPrefix } from '../../fleet/file-details.ts';
import { files, followFiles, type RenderedFile } from '../../fleet/files.ts';
import { keysRead } from '../../fleet/keys-read.ts';
import { watchRecords } from '../../fleet/records.ts';
import { services, watchServices } from '../../fleet/services.ts';
import { type Bytes, toText } from '../../store/bytes.ts';
import { language } from '../../text/text.ts';

export function useDependentFiles(key: Bytes): readonly RenderedFile[] {
  useEffect(followFiles, []);
  const name = toText(key);
  return useMemo(
    () => (name === undefined ? [] : files.value.filter((file) => readsPrefix(file, name))),
    [files.value, name],
  );
}

export function useDependentServices(key: Bytes): readonly ServiceStatus[] {
  useEffect(() => {
    const stops = [watchRecords(), watchServices()];
    return () => {
      for (const stop of stops) stop();
    };
  }, []);
  const name = toText(key) ?? '';
  const isRead = (each: string) => each === name || (each.endsWith('/') && name.startsWith(each));
  return services.value.filter((service) => keysRead.value.get(service.name)?.some(isRead) === true);
}

/** Formats a deduplicated list as `a, b and c`. */
export function formatUniqueList(words: readonly string[]): string {
  return new Intl.ListFormat(language.value === 'en' ? 'en-GB' : language.value).format(new Set(words));
}
