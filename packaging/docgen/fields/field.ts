/** Describes the fields of a file format, for both its reference page and its JSON Schema. */
import type { z } from 'zod';
import { formatCode, formatTable } from '../common/markdown.ts';
import type { ReferenceEntry } from '../common/section.ts';

export type JsonSchema = Readonly<Record<string, unknown>>;

interface Field {
  /** The type as the page names it. The JSON Schema takes its type from the parser. */
  readonly type: string;
  /** The value that omitting the field is equivalent to. */
  readonly default?: string | number | boolean;
  /** Describes a default that is not a fixed value. */
  readonly fallback?: string;
  readonly description: string;
  /** Values for editors to suggest, where the parser's type does not list them. */
  readonly examples?: readonly string[];
}

/** The compiler rejects a table that misses one of the parser's fields, or has a field that the parser lacks. */
export type FieldDescriptions<Shape> = { readonly [Name in keyof Shape]-?: Field };

/** One level of a file, such as a service or a check. */
export interface FieldTable {
  readonly scope: string;
  readonly shape: Readonly<Record<string, z.ZodType>>;
  readonly fields: Readonly<Record<string, Field>>;
  /** Maps alternative names to field names. */
  readonly aliases?: Readonly<Record<string, string>>;
}

export function isRequired({ shape }: FieldTable, name: string): boolean {
  return !shape[name]!.safeParse(undefined).success;
}

export function listAliases({ aliases = {} }: FieldTable, name: string): string[] {
  return Object.keys(aliases).filter((alias) => aliases[alias] === name);
}

export function formatChoices(values: readonly string[]): string {
  return values.map((value) => formatCode(`"${value}"`)).join(', ');
}

export function formatFields(table: FieldTable, names = Object.keys(table.fields)): string {
  const rows = names.map((name) => {
    const { type, default: value, fallback = '', description } = table.fields[name]!;
    const aliases = listAliases(table, name).map(formatCode).join(', ');
    const absent = value === undefined ? fallback : formatCode(JSON.stringify(value));
    return [
      formatCode(name),
      type,
      isRequired(table, name) ? 'Required' : absent,
      aliases === '' ? description : `${description} Alias: ${aliases}.`,
    ];
  });
  return formatTable(['Field', 'Type', 'Default', 'Description'], rows);
}

export function listFieldEntries({ scope, fields }: FieldTable): ReferenceEntry[] {
  return Object.entries(fields).map(([name, { description }]) => ({ kind: 'field', scope, name, description }));
}
