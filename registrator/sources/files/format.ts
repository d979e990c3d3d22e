/** Parses TOML, YAML, JSON and HCL definition files and extracts their services. */

import { checkHoldAttribute } from '../../../client/registration/hold-attribute.ts';
import { findSimilarNames } from '../../../core/util/similar-names.ts';
import { detectFormat, SUFFIXES } from '../../../lib/formats/detect-format.ts';
import { FormatError } from '../../../lib/formats/format-error.ts';
import { parseHcl } from '../../../lib/formats/hcl.ts';
import { parseJson } from '../../../lib/formats/json.ts';
import { parseToml } from '../../../lib/formats/toml.ts';
import { parseYaml } from '../../../lib/formats/yaml.ts';
import { type ConsulFile, parseConsulFile } from '../../definitions/consul/config-file.ts';
import { describeIgnoredSettings } from '../../definitions/consul/settings.ts';
import {
  DefinitionError,
  parseServiceDefinition,
  type ServiceDefinition,
} from '../../definitions/native/definition.ts';
import { parsePreservingNumbers } from './attribute-numbers.ts';
import { type Dialect, detectDialect } from './dialect.ts';

/** Maximum number of services per file. */
export const FILE_SERVICES_MAX = 1_000;
export const DEFINITION_SUFFIXES = [...SUFFIXES, '.hcl'];

const isHcl = (name: string): boolean => /\.hcl$/i.test(name);
export const isDefinitionFile = (name: string): boolean => isHcl(name) || detectFormat(name) !== undefined;

/** Writing to a full disk leaves an empty file, so an empty file does not mean that its services were removed. */
export const isEmpty = (text: string): boolean => text.trim() === '';
export const EMPTY_FILE_MESSAGE = 'the file is empty; restore it, or delete it to deregister its services';
export const NO_DEFINITIONS_MESSAGE =
  'the file defines no services; restore it, or to deregister its services, delete it or write an empty list';

export interface Definitions {
  /** Set for a file in Consul's format, in which case `services` is empty. */
  readonly consul?: ConsulFile;
  /** Whether the file is valid in both dialects. */
  readonly isAmbiguous?: boolean;
  /** Whether the file contains only comments or an empty list of definitions. */
  readonly isCleared?: boolean;
  /** Warnings about fields that have no effect. */
  readonly warnings: readonly string[];
  readonly services: readonly ServiceDefinition[];
  /** The raw definition of each entry in `services`. */
  readonly written: readonly unknown[];
  /** One error message for each invalid service that was skipped. */
  readonly errors: readonly string[];
}

/**
 * Parses `text` in the format indicated by the extension of `fileName`. An invalid service does not affect the others.
 * @throws DefinitionError if the file as a whole is invalid
 */
export function parseDefinitions(fileName: string, text: string, fallback: Dialect = 'native'): Definitions {
  const documents = parseText(fileName, text);
  const [data = {}] = documents;
  const detected = detectFormat(fileName) === 'json' ? detectDialect(data) : isHcl(fileName) ? 'consul' : 'native';
  const isCleared = hasOnlyComments(text) || documents.some(hasEmptyList);
  if ((detected ?? fallback) === 'native') {
    const native = parseNativeDefinitions(documents);
    // Consul has no such field. Detection ignores it, so that a file that is read as Consul's keeps its instance IDs.
    const hasRoutes = native.services.some(({ routes }) => routes !== undefined);
    return { ...native, isAmbiguous: detected === undefined && !hasRoutes, isCleared };
  }
  const { consul, errors } = parseConsulFile(data);
  checkCount(consul.services);
  const warnings = consul.services.flatMap(({ id, meta }) => checkAttributes(`service ${JSON.stringify(id)}`, meta));
  return {
    services: [],
    written: [],
    consul,
    isCleared,
    errors: [...errors, ...findMisspelledBlocks(consul.settings)],
    warnings: [...describeIgnoredSettings(consul.settings), ...warnings],
  };
}

const DEFINITION_FIELDS = ['service', 'services', 'check', 'checks'];

/** `text` must have parsed successfully, so that it contains only comment styles that are valid in its format. */
function hasOnlyComments(text: string): boolean {
  return !isEmpty(text) && isEmpty(text.replace(/(?:#|\/\/).*|\/\*[\s\S]*?(?:\*\/|$)/g, ''));
}

function hasEmptyList(data: unknown): boolean {
  if (Array.isArray(data)) return data.length === 0;
  return Object.entries(data ?? {}).some(
    ([name, value]) => DEFINITION_FIELDS.includes(name.toLowerCase()) && Array.isArray(value) && value.length === 0,
  );
}

/**
 * Unknown fields in a Consul file are treated as settings, so a misspelled block would otherwise be silently ignored.
 */
function findMisspelledBlocks(settings: ConsulFile['settings']): string[] {
  return Object.entries(settings).flatMap(([name, value]) => {
    const [guess] = isObject(value) ? findSimilarNames(name, DEFINITION_FIELDS) : [];
    return guess === undefined ? [] : `(file): unknown block ${JSON.stringify(name)}; did you mean "${guess}"?`;
  });
}

function checkAttributes(place: string, attrs: ServiceDefinition['attrs'] | null): string[] {
  const warning = checkHoldAttribute(attrs ?? {});
  return warning === undefined ? [] : [`${place}: ${warning}`];
}

function checkCount({ length }: readonly unknown[]): void {
  if (length <= FILE_SERVICES_MAX) return;
  throw new DefinitionError(`service: a file is limited to ${FILE_SERVICES_MAX} services; split the file`);
}

export function parseNativeDefinitions(documents: readonly unknown[]): Definitions {
  const found = documents.flatMap(extractServices);
  checkCount(found);
  const warnings: string[] = [];
  const services: ServiceDefinition[] = [];
  const written: unknown[] = [];
  const faults: string[] = [];
  for (const [i, data] of found.entries()) {
    try {
      const service = parseServiceDefinition(data, `service[${i}]`, warnings);
      warnings.push(...checkAttributes(`service[${i}]`, service.attrs));
      services.push(service);
      written.push(data);
    } catch (error) {
      if (!(error instanceof DefinitionError)) throw error;
      faults.push(error.message);
    }
  }
  return { services, written, errors: faults, warnings };
}

/** Returns the documents of a file. YAML may have several, and an empty file has none. */
function parseText(fileName: string, text: string): unknown[] {
  if (isEmpty(text)) return [];
  try {
    if (isHcl(fileName)) return [parsePreservingNumbers(text, parseHcl)];
    const format = detectFormat(fileName);
    if (format === 'toml') return [parsePreservingNumbers(text, parseToml)];
    if (format === 'json') return [parsePreservingNumbers(text, parseJson)];
    // Read every scalar as a string, because YAML would convert version 1.10 to the number 1.1.
    return [...parseYaml(text, { schema: 'failsafe', merge: true })]
      .map(({ data }) => data)
      .filter((data) => data !== null && data !== '');
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    throw new DefinitionError(`cannot parse the file: ${error.message}`);
  }
}

/** Extracts a document's services, which may be under `service` or `services`, a plain list, or a single service. */
function extractServices(data: unknown): unknown[] {
  if (Array.isArray(data)) return data;
  if (!isObject(data)) throw new DefinitionError('(file): expected services under "service"');
  // Editors read `$schema` to find the JSON Schema.
  const entries = Object.entries(data).filter(([name]) => name !== '$schema');
  if (entries.length === 0) return [];
  if (!entries.some(([name]) => isServicesKey(name))) {
    if (entries.some(([name]) => name.toLowerCase() === 'name')) return [Object.fromEntries(entries)];
    throw new DefinitionError(`(file): expected "service", not ${entries.map(([name]) => `"${name}"`).join(', ')}`);
  }
  return entries.flatMap(([name, value]) => {
    if (!isServicesKey(name)) throw new DefinitionError(`(file): unknown top-level field "${name}"`);
    if (Array.isArray(value)) return value;
    if (value === null || value === '') return [];
    if (typeof value === 'object' && Object.values(value).some((inner) => isObject(inner) && 'image' in inner)) {
      throw new DefinitionError('(file): this is a Docker Compose file; use --docker to register its containers');
    }
    return [value];
  });
}

const isServicesKey = (name: string): boolean => /^services?$/i.test(name);

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}
