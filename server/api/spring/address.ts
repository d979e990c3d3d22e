/**
 * The paths below `/config/`, which are those of Spring Cloud Config's server. A path names an application, profiles and
 * perhaps a label, and says in which form to answer.
 */
import { badRequest, HttpError } from '../kv/errors.ts';

export type DocumentFormat = 'json' | 'yaml' | 'properties';

export interface Address {
  /** Like `label`, it may be a comma-separated list, in which the last has priority. */
  readonly app: string;
  /** The last has priority. */
  readonly profiles: readonly string[];
  /** The folder below `/config/` whose applications override those without a label. */
  readonly label: string | undefined;
  /** Whether values have the types of their schemas. */
  readonly isTyped?: boolean;
  /** All sources one by one, or merged into a document, or the value of one name. */
  readonly form:
    | { readonly kind: 'environment' }
    | { readonly kind: 'document'; readonly format: DocumentFormat }
    | { readonly kind: 'value'; readonly name: string };
}

/** Each needs up to four ranges of the transaction that reads them. */
const PROFILES_MAX = 20;
/** The last hyphen separates the profiles. */
const DOCUMENT = /^(.+)-([^-]+)\.(json|ya?ml|properties)$/s;

/** Spring's clients send this for a slash. */
const withSlashes = (text: string): string => text.replaceAll('(_)', '/');

/** `path` begins with `/config/` and is still encoded. Throws a RosterError if it names nothing. */
export function parseAddress(path: string, useDefaultLabel: boolean): Address {
  const parts = path
    .slice('/config/'.length)
    .split('/')
    .map((part) => decoded(part));
  if (parts.includes('')) throw unknown(path);
  const document = parts.length <= 2 ? DOCUMENT.exec(parts.at(-1)!) : null;
  if (document !== null) {
    const [, app, profiles, suffix] = document;
    const format = suffix === 'yml' ? 'yaml' : (suffix as DocumentFormat);
    return addressOf(app!, profiles!, parts.length === 2 ? parts[0] : undefined, { kind: 'document', format });
  }
  const [app, profiles, label, ...names] = parts;
  if (app === undefined || profiles === undefined) throw unknown(path);
  if (useDefaultLabel && label !== undefined) {
    return addressOf(app, profiles, undefined, { kind: 'value', name: [label, ...names].join('/') });
  }
  if (names.length > 0) return addressOf(app, profiles, label, { kind: 'value', name: names.join('/') });
  return addressOf(app, profiles, label, { kind: 'environment' });
}

function addressOf(app: string, profiles: string, label: string | undefined, form: Address['form']): Address {
  const names = profiles.split(',').filter((name) => name !== '');
  if (names.length > PROFILES_MAX) {
    throw badRequest(
      'BadPath',
      `too many profiles (limit ${PROFILES_MAX})`,
      'List only the profiles that the application uses.',
    );
  }
  return { app: withSlashes(app), profiles: names, label: label === undefined ? undefined : withSlashes(label), form };
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    throw badRequest('BadEncoding', `invalid percent-encoding in "${part}"`, 'Encode a literal percent sign as %25.');
  }
}

function unknown(path: string): HttpError {
  return new HttpError(`${path} is not a valid configuration path`, {
    status: 404,
    code: 'BadPath',
    hint: 'Use /config/APP-PROFILE.json. If the application has no profile, use "default".',
  });
}
