/** Valid values for --write-out. */

export const FORMATS = ['simple', 'fields', 'json', 'table', 'protobuf'] as const;

/** Additional formats supported only by `config show`. */
const EXPORT_FORMATS = ['env', 'yaml', 'properties'] as const;

type ExportFormat = (typeof EXPORT_FORMATS)[number];

export const isExportFormat = (format: string): format is ExportFormat =>
  EXPORT_FORMATS.some((each) => each === format);

export type OutputFormat = (typeof FORMATS)[number] | ExportFormat;
