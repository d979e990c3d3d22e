/**
 * Parses paths under `/config/`, which match those of Spring Cloud Config Server. A path specifies an application,
 * profiles, an optional label and the response format.
 */
import { badRequest, HttpError } from '../kv/errors.ts';

export type SpringFormat = 'json' | 'yaml' | 'properties';

export interface ConfigAddress {
  /** Like `label`, may be a comma-separated list in which later entries take precedence. */
  readonly app: string;
  /** Later profiles take precedence. */
  readonly profiles: readonly string[];
  /** The directory under `/config/` whose applications override the unlabeled ones. */
  readonly label: string | undefined;
  /** Whether to convert values to the types declared in their schemas. */
  readonly isTyped?: boolean;
  /** The response shape: a list of property sources, a merged document, or a single value. */
  readonly form:
    | { readonly kind: 'environment' }
    | { readonly kind: 'document'; readonly format: SpringFormat }
    | { readonly kind: 'value'; readonly name: string };
}

/** Each profile adds up to four ranges to the read transaction. */
const PROFILES_MAX = 20;
/** The last hyphen separates the application name from the profiles. */
const DOCUMENT_NAME_PATTERN = /^(.+)-([^-]+)\.(json|ya?ml|properties)$/s;

/** Spring clients encode a slash as `(_)`. */
const decodeSlashes = (text: string): string => text.replaceAll('(_)', '/');

/**
 * `path` starts with `/config/` and is still URL-encoded. Throws a RosterError if it is not a valid configuration path.
 */
export function parseAddress(path: string, useDefaultLabel: boolean): ConfigAddress {
  const parts = path
    .slice('/config/'.length)
    .split('/')
    .map((part) => decodeSegment(part));
  if (parts.includes('')) throw invalidPathError(path);
  const document = parts.length <= 2 ? DOCUMENT_NAME_PATTERN.exec(parts.at(-1)!) : null;
  if (document !== null) {
    const [, app, profiles, suffix] = document;
    const format = suffix === 'yml' ? 'yaml' : (suffix as SpringFormat);
    return buildAddress(app!, profiles!, parts.length === 2 ? parts[0] : undefined, { kind: 'document', format });
  }
  const [app, profiles, label, ...names] = parts;
  if (app === undefined || profiles === undefined) throw invalidPathError(path);
  if (useDefaultLabel && label !== undefined) {
    return buildAddress(app, profiles, undefined, { kind: 'value', name: [label, ...names].join('/') });
  }
  if (names.length > 0) return buildAddress(app, profiles, label, { kind: 'value', name: names.join('/') });
  return buildAddress(app, profiles, label, { kind: 'environment' });
}

function buildAddress(
  app: string,
  profiles: string,
  label: string | undefined,
  form: ConfigAddress['form'],
): ConfigAddress {
  const names = profiles.split(',').filter((name) => name !== '');
  if (names.length > PROFILES_MAX) {
    throw badRequest(
      'BadPath',
      `too many profiles (limit ${PROFILES_MAX})`,
      'List only the profiles that the application uses.',
    );
  }
  return {
    app: decodeSlashes(app),
    profiles: names,
    label: label === undefined ? undefined : decodeSlashes(label),
    form,
  };
}

function decodeSegment(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    throw badRequest('BadEncoding', `invalid percent-encoding in "${part}"`, 'Encode a literal percent sign as %25.');
  }
}

function invalidPathError(path: string): HttpError {
  return new HttpError(`${path} is not a valid configuration path`, {
    status: 404,
    code: 'BadPath',
    hint: 'Use /config/APP-PROFILE.json. If the application has no profile, use "default".',
  });
}
