/** The reference for service files, resource files, container labels and Kubernetes annotations. */
import type { ReferenceSection } from '../common/section.ts';
import { listFieldEntries } from './field.ts';
import { formatLabelPage, listLabelEntries } from './label-page.ts';
import { SHARED_TABLE, TEMPLATE_TABLE } from './resource-fields.ts';
import { formatResourcePage } from './resource-page.ts';
import { formatResourceSchema } from './resource-schema.ts';
import { ADDRESS_TABLE, CHECK_TABLE, SERVICE_TABLE } from './service-fields.ts';
import { formatServicePage } from './service-page.ts';
import { formatServiceSchema } from './service-schema.ts';

export async function generateFields(): Promise<ReferenceSection> {
  const tables = [SERVICE_TABLE, CHECK_TABLE, ADDRESS_TABLE, TEMPLATE_TABLE, SHARED_TABLE];
  return {
    files: [
      formatServicePage(),
      formatLabelPage(),
      formatResourcePage(),
      formatServiceSchema(),
      formatResourceSchema(),
    ],
    entries: [...tables.flatMap(listFieldEntries), ...listLabelEntries()],
  };
}
